/**
 * The administration workload: concurrent changes from all shards while the system group changes
 * leaders. Changes and audit records must correspond one to one, and the chain on each disk must
 * verify against all signed checkpoints. The chain must come under its size limit, and a change that
 * was deleted from it must be in a node's audit log.
 */

import { groupActor } from '../../src/actors/chainfire/group/protocol.ts'
import { LatestValues } from '../../src/actors/chainfire/rows.ts'
import { currentStateKeys } from '../../src/actors/chainfire/state-keys.ts'
import { SYSTEM } from '../../src/actors/chainfire/system/group.ts'
import {
  COUNTERSIGNATURE_KEY,
  linkRange,
  readCountersignature,
  readLinkRow,
} from '../../src/actors/iam/audit/rows.ts'
import { decodeAuditRecord } from '../../src/actors/iam/audit/schemas.ts'
import {
  ADMIN_PREFIXES,
  verifyAdminChain,
  type Witness,
} from '../../src/actors/iam/audit/verify.ts'
import { ADMIN_CHAIN } from '../../src/actors/iam/rows.ts'
import { createSigner } from '../../src/base/crypto.ts'
import { type Outcome, success } from '../../src/core/iam/outcome.ts'
import type { Violation } from '../engine/report.ts'
import { memberOn } from '../engine/world/inspection.ts'
import type { SimNode } from '../engine/world/node.ts'
import type { RandomStream } from '../engine/world/random.ts'
import { auditOptions } from '../engine/world/service-options.ts'
import type { World } from '../engine/world/world.ts'
import { bodyOfLink, chainFaults } from './checkers/audit-chain.ts'
import {
  appendedLinks,
  type ChangeCopies,
  checkAuditedChanges,
  checkRetention,
  sizeOf,
} from './checkers/audited-changes.ts'
import type { Endpoint, Endpoints } from './endpoints.ts'

const CHANGES = 80
const THINK_TIME_US = 200_000
/** Interval between leadership transfers. */
const TRANSFER_INTERVAL_US = 3_000_000
const CALL_TIMEOUT_US = 8_000_000
/** Few keys, so that changes conflict. */
const KEYS = 5
/** One in this many changes is made by a user that stays within its share of the nodes' logs. */
const QUIET_EVERY = 8
const QUIET = 'user/quiet-admin'
const MAX_CHAIN_BYTES = auditOptions('').keepBytes / 16
const UNLIMITED = { rows: 1_000_000, bytes: 1e9 }

export class ChangeWorkload {
  readonly #world: World
  readonly #random: RandomStream
  readonly #endpoints: Endpoints
  readonly #results = new Map<string, 'applied' | 'rejected' | 'unknown'>()
  #pending = 0
  #stopped = false

  constructor(world: World, endpoints: Endpoints) {
    this.#world = world
    this.#endpoints = endpoints
    this.#random = world.randomness.stream('changes', '')
  }

  start(): void {
    this.#change()
    this.#transferLeadership()
  }

  get finished(): boolean {
    return this.#stopped || this.#results.size >= CHANGES
  }

  stop(): void {
    this.#stopped = true
  }

  unmet(): readonly string[] {
    if (this.#pending > 0) return [`${this.#pending} administrative changes are still pending`]
    const bytes = sizeOf(this.#keptLinks())
    return bytes > MAX_CHAIN_BYTES ? [`the administrative chain still has ${bytes} bytes`] : []
  }

  #keptLinks(): readonly Uint8Array[] {
    const timeline = this.#world.systemObserver.timeline()
    return timeline.range(ADMIN_CHAIN.from, ADMIN_CHAIN.to, timeline.last).map(({ value }) => value)
  }

  check(): readonly Violation[] {
    const { nodes, systemObserver } = this.#world
    const witnesses = nodes.flatMap(signedCheckpoints)
    // The production verifier is under test too: it must accept the chain on every disk.
    const chainViolations = nodes.flatMap((node) => {
      const read = (key: Uint8Array) => node.setup.disk.rows.get(key)
      const keys = currentStateKeys(SYSTEM, read)
      const rows = new LatestValues(keys, read, ADMIN_PREFIXES)
      rows.add(node.setup.disk.rows.page(rows.range, UNLIMITED).rows)
      return verifyAdminChain(rows, witnesses).findings.map(
        ({ fault, seq, says: description }) => ({
          invariant: 'changes',
          message: `change ${seq} on ${node.name} (${fault}) ${description}`,
        }),
      )
    })
    const timeline = systemObserver.timeline()
    const links = appendedLinks(timeline)
    const retention = { kept: this.#keptLinks(), maxBytes: MAX_CHAIN_BYTES, quiet: QUIET }
    const checkpoints = witnesses.flatMap(({ publicKey, countersignature }) =>
      countersignature ? [{ ...countersignature.checkpoint, publicKey }] : [],
    )
    return [
      ...chainFaults('admin', links, checkpoints).map((message) => ({
        invariant: 'changes',
        message,
      })),
      ...chainViolations,
      ...checkRetention(links, nodes.map(copiesOn), retention),
      ...checkAuditedChanges(timeline, this.#results),
    ]
  }

  #change(): void {
    if (this.finished) return
    this.#schedule(this.#random.below(2 * THINK_TIME_US), () => this.#change())
    const endpoint = this.#endpoints.pick(this.#random)
    if (endpoint !== undefined) this.#submit(endpoint, `change ${this.#results.size + 1}`)
  }

  #submit({ node, policy }: Endpoint, reason: string): void {
    this.#pending++
    this.#results.set(reason, 'unknown')
    let ended = false
    const end = (outcome: Outcome<unknown> | undefined): void => {
      if (ended) return
      ended = true
      this.#pending--
      if (outcome?.ok) this.#results.set(reason, 'applied')
      else if (outcome && outcome.problem.reason !== 'undetermined') {
        this.#results.set(reason, 'rejected')
      }
    }
    // The call never returns if the shard dies.
    this.#schedule(CALL_TIMEOUT_US, () => end(undefined))
    const key = `iam/sim/${this.#random.below(KEYS)}`
    const value = this.#random.below(4) === 0 ? undefined : new TextEncoder().encode(reason)
    const atMs = Math.max(0, node.setup.clock.wallMs())
    const actor = this.#results.size % QUIET_EVERY === 0 ? QUIET : 'a run'
    const note = { atMs, actor, action: 'sim:thing:put', target: key, source: '', reason }
    const decide = () => success({ rows: [{ key, value }], auditInfo: note, value: undefined })
    void policy.store.change([key], decide).then(end)
  }

  /** Transfers leadership of the system group to a random node. */
  #transferLeadership(): void {
    if (this.finished) return
    this.#schedule(TRANSFER_INTERVAL_US, () => this.#transferLeadership())
    const to = this.#random.pick(this.#world.replicas).name
    for (const { name, shards } of this.#world.nodes) {
      const shard = shards.find(
        (each) => each && memberOn(each, SYSTEM)?.raft.core.role === 'leader',
      )
      const transfer = { kind: 'transfer-leader', node: to } as const
      shard?.external.ask(groupActor.ref(name, SYSTEM), transfer, 2000, () => {})
    }
  }

  #schedule(delayUs: number, run: () => void): void {
    this.#world.scheduler.after(delayUs, { node: '', kind: 'changes' }, run)
  }
}

function copiesOn({ setup }: SimNode): ChangeCopies {
  const rows = setup.disk.rows.page(linkRange(1, 1e9), UNLIMITED).rows.map(readLinkRow)
  const records = rows.flatMap(({ link }) => (link ? [decodeAuditRecord(bodyOfLink(link))] : []))
  return {
    isTrimmed: (rows[0]?.seq ?? 1) > 1,
    records: records.filter(({ kind }) => kind === 'admin'),
  }
}

function signedCheckpoints({ name, setup }: SimNode): readonly Witness[] {
  const stored = setup.disk.rows.get(COUNTERSIGNATURE_KEY)
  const { publicKey } = createSigner(auditOptions(name).signingSeed)
  return stored === undefined
    ? []
    : [{ node: name, publicKey, countersignature: readCountersignature(stored) }]
}
