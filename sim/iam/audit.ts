/**
 * The audit workload: endpoints record decisions and events during faults. At the end, each node's
 * audit chain must verify against all published checkpoints and contain every acknowledged event
 * and every denial from a surviving endpoint. If it was trimmed, it must contain a quiet user's events.
 */

import { auditActor } from '../../src/actors/iam/audit/protocol.ts'
import { linkRange, readLinkRow } from '../../src/actors/iam/audit/rows.ts'
import {
  checkpointCodec,
  decodeAuditRecord,
  NODE_CHAINS,
} from '../../src/actors/iam/audit/schemas.ts'
import { NodeChainVerifier } from '../../src/actors/iam/audit/verify.ts'
import { createSigner } from '../../src/base/crypto.ts'
import type { Checkpoint } from '../../src/core/iam/audit/chain.ts'
import { type AuditRecord, RECORD_DEFAULTS } from '../../src/core/iam/audit/record.ts'
import type { KeyRange, Row } from '../../src/storage/store.ts'
import { keyText } from '../engine/checkers/timeline.ts'
import type { Violation } from '../engine/report.ts'
import type { SimNode } from '../engine/world/node.ts'
import type { RandomStream } from '../engine/world/random.ts'
import { auditOptions } from '../engine/world/service-options.ts'
import type { World } from '../engine/world/world.ts'
import { bodyOfLink, chainFaults } from './checkers/audit-chain.ts'
import type { Endpoint, Endpoints } from './endpoints.ts'

const THINK_TIME_US = 15_000
const DECISIONS = 2000
/** One in this many records is an event of a user that stays within its share of the log. */
const QUIET_EVERY = 50
const QUIET = 'quiet'
const UNLIMITED = { rows: 1_000_000, bytes: 1e9 }

export class AuditWorkload {
  readonly #world: World
  readonly #random: RandomStream
  readonly #endpoints: Endpoints
  /** Number of denials per endpoint. */
  readonly #denials = new Map<Endpoint, number>()
  /** Acknowledged events by node. */
  readonly #acknowledged = new Map<string, string[]>()
  /** Endpoints that were still running after recovery. */
  #survivors: readonly Endpoint[] = []
  #recorded = 0
  #pending = 0
  #stopped = false

  constructor(world: World, endpoints: Endpoints) {
    this.#world = world
    this.#endpoints = endpoints
    this.#random = world.randomness.stream('audit', '')
  }

  start(): void {
    if (this.finished) return
    this.#schedule(THINK_TIME_US, () => this.start())
    const endpoint = this.#endpoints.pick(this.#random)
    if (endpoint === undefined) return
    this.#recorded++
    const isEvent = this.#random.below(4) === 0
    if (this.#recorded % QUIET_EVERY === 0) this.#recordEvent(endpoint, QUIET)
    else if (isEvent) this.#recordEvent(endpoint, 'busy')
    else this.#recordDecision(endpoint)
  }

  get finished(): boolean {
    return this.#stopped || this.#recorded >= DECISIONS
  }

  stop(): void {
    this.#stopped = true
  }

  unmet(): readonly string[] {
    if (this.#pending > 0) return [`${this.#pending} audit events are not acknowledged yet`]
    this.#survivors = this.#endpoints.running
    const waiting = this.#survivors.find(({ audit }) => audit.pendingRecords > 0)
    if (waiting !== undefined)
      return [`an endpoint on ${waiting.node.name} still has buffered audit records`]
    return this.#world.members.flatMap(({ name, shards }) => {
      const actor = shards
        .map((shard) => shard?.inspectActor(auditActor, name))
        .find((inspection) => inspection !== undefined)
      const { last, published } = (actor ?? {}) as Record<string, number>
      if (last !== undefined && last === published) return []
      return [
        `the audit chain of ${name} ends at ${last}, but is published only up to ${published}`,
      ]
    })
  }

  check(): Violation[] {
    const checkpoints = this.#publishedCheckpoints()
    return this.#world.nodes.flatMap((node) => this.#checkNode(node, checkpoints))
  }

  #checkNode(node: SimNode, checkpoints: readonly Checkpoint[]): Violation[] {
    const { name, setup } = node
    const chain = `${name}/${`${name}-0`.padEnd(32, '0')}`
    const { publicKey } = createSigner(auditOptions(name).signingSeed)
    const chainCheckpoints = checkpoints.filter((checkpoint) => checkpoint.chain === chain)
    // The production verifier is under test too: it must accept an intact chain.
    const verifier = new NodeChainVerifier(
      { chain, publicKey },
      (key) => setup.disk.rows.get(key),
      chainCheckpoints,
    )
    const rows = this.#rows(node, linkRange(1, 1e9))
    verifier.add(rows)
    const { findings, first } = verifier.finish()
    const messages = findings.map(
      ({ fault, seq, says: description }) => `record ${seq} of ${name} (${fault}) ${description}`,
    )
    const links = rows.flatMap((row) => readLinkRow(row).link ?? [])
    const signed = chainCheckpoints.map((checkpoint) => ({ ...checkpoint, publicKey }))
    messages.push(...chainFaults(chain, links, signed).map((fault) => `on ${name}, ${fault}`))
    if (messages.length === 0) messages.push(...this.#missingRecords(node, rows, first > 1))
    return messages.map((message) => ({ invariant: 'audit', message }))
  }

  #missingRecords(node: SimNode, rows: readonly Row[], isTrimmed: boolean): string[] {
    const records = rows.map((row) =>
      decodeAuditRecord(bodyOfLink(readLinkRow(row).link as Uint8Array)),
    )
    const reasons = new Set(records.map(({ reason }) => reason))
    const missingRecords = (this.#acknowledged.get(node.name) ?? []).filter(
      (event) => !reasons.has(event) && (!isTrimmed || event.startsWith(QUIET)),
    )
    const messages = missingRecords.map(
      (event) => `${event} was acknowledged by ${node.name} but is not in its audit log`,
    )
    if (isTrimmed) return messages
    for (const endpoint of this.#survivors.filter((each) => each.node === node)) {
      const denied = records.filter(
        ({ source, outcome }) => source === endpoint.name && outcome === 'denied',
      )
      const recorded = denied.reduce((sum, { count }) => sum + count, 0)
      const denials = this.#denials.get(endpoint) ?? 0
      if (recorded < denials) {
        messages.push(
          `${node.name} denied ${denials} requests at ${endpoint.name} but recorded ${recorded}`,
        )
      }
    }
    return messages
  }

  /**
   * Returns every checkpoint that was ever published. Later checkpoints do not invalidate earlier
   * ones.
   */
  #publishedCheckpoints(): readonly Checkpoint[] {
    const timeline = this.#world.systemObserver.timeline()
    return Array.from({ length: timeline.last }, (_, i) => timeline.eventsAt(i + 1))
      .flat()
      .filter(({ type, kv }) => type === 'put' && keyText(kv.key).startsWith(NODE_CHAINS.from))
      .map(({ kv }) => checkpointCodec.decode(kv.value))
  }

  #rows({ setup }: SimNode, range: KeyRange): readonly Row[] {
    return setup.disk.rows.page(range, UNLIMITED).rows
  }

  #recordDecision(endpoint: Endpoint): void {
    const allowed = this.#random.below(2) === 0
    const newRecord = this.#record(endpoint, allowed ? 'allowed' : 'denied')
    // Few principals, so that some records are identical and get coalesced.
    const principal = { kind: 'user', id: `u${this.#random.below(5)}` } as const
    const decision = { ...newRecord, principal, source: endpoint.name }
    if (allowed) {
      endpoint.audit.recordAllowed(() => decision)
      return
    }
    this.#denials.set(endpoint, (this.#denials.get(endpoint) ?? 0) + 1)
    endpoint.audit.recordDenied(decision)
  }

  #recordEvent(endpoint: Endpoint, user: string): void {
    const reason = `${user} event ${this.#recorded}`
    const { name } = endpoint.node
    const { process } = endpoint.node
    this.#pending++
    let ended = false
    const end = (): void => {
      if (!ended) this.#pending--
      ended = true
    }
    // The callback never runs if the shard dies.
    this.#schedule(8_000_000, end)
    endpoint.audit.recordEvent(
      {
        ...this.#record(endpoint, 'allowed'),
        kind: 'token',
        principal: { kind: 'user', id: user },
        reason,
      },
      (recorded) => {
        end()
        if (recorded && process === endpoint.node.process) {
          this.#acknowledged.set(name, [...(this.#acknowledged.get(name) ?? []), reason])
        }
      },
    )
  }

  #record({ node }: Endpoint, outcome: AuditRecord['outcome']): AuditRecord {
    const atMs = Math.max(0, node.setup.clock.wallMs())
    return {
      ...RECORD_DEFAULTS,
      atMs,
      untilMs: atMs,
      kind: 'authz',
      action: 'sim:thing:do',
      outcome,
    }
  }

  #schedule(delayUs: number, run: () => void): void {
    this.#world.scheduler.after(delayUs, { node: '', kind: 'audit' }, run)
  }
}
