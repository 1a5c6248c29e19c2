/**
 * Administrators on all threads who change things at the same time, while group `system` gets new leaders. Every change must
 * have its record and every record its change, and on each disk they must be one whole chain, as far as anybody signed it.
 */

import { groupActor } from '../../src/actors/chainfire/group/protocol.ts'
import { NewestRows } from '../../src/actors/chainfire/rows/newest-rows.ts'
import { SYSTEM } from '../../src/actors/chainfire/system/group.ts'
import { checkChanges, type Witnessed } from '../../src/actors/iam/audit/changes-check.ts'
import { CHANGES_WORD_KEY, readChangesWord } from '../../src/actors/iam/audit/rows.ts'
import { ADMIN_CHAIN, HEAD_KEY } from '../../src/actors/iam/rows.ts'
import { createSigner } from '../../src/base/crypto.ts'
import { good, type Outcome } from '../../src/core/iam/outcome.ts'
import { checkAuditedChanges } from './audited-changes.ts'
import type { Finding } from '../engine/checkers/violation.ts'
import { memberOn } from '../engine/checkers/raft-groups.ts'
import type { SimNode } from '../engine/world/node.ts'
import type { Stream } from '../engine/world/random.ts'
import type { World } from '../engine/world/world.ts'
import { auditOptions } from './audit-options.ts'
import type { Door, Doors } from './endpoints.ts'

const CHANGES = 80
const PACE_US = 200_000
/** Between two leaders, about. */
const REIGN_US = 3_000_000
const CALL_US = 8_000_000
/** Keys that they change: few, so that they meet. */
const KEYS = 5
const ALL = { rows: 1_000_000, bytes: 1e9 }

export class ChangePart {
  readonly #world: World
  readonly #random: Stream
  readonly #doors: Doors
  readonly #told = new Map<string, 'made' | 'refused' | 'unknown'>()
  #open = 0
  #stopped = false

  constructor(world: World, doors: Doors) {
    this.#world = world
    this.#doors = doors
    this.#random = world.randomness.stream('changes', '')
  }

  start(): void {
    this.#change()
    this.#pass()
  }

  get finished(): boolean {
    return this.#stopped || this.#told.size >= CHANGES
  }

  stop(): void {
    this.#stopped = true
  }

  lacking(): readonly string[] {
    return this.#open > 0 ? [`${this.#open} administrative changes wait for an answer`] : []
  }

  /** After clean stops. */
  judge(): readonly Finding[] {
    const { nodes, system } = this.#world
    const witnesses = nodes.flatMap(witnessed)
    const broken = nodes.flatMap((node) => {
      const rows = new NewestRows(SYSTEM, [ADMIN_CHAIN.from, HEAD_KEY])
      rows.take(node.setup.disk.rows.page(rows.range, ALL).rows)
      return checkChanges(rows, witnesses).findings.map(({ fault, seq, says }) => ({
        promise: 'changes',
        sentence: `change ${seq} on ${node.name} (${fault}) ${says}`,
      }))
    })
    return [...broken, ...(system ? checkAuditedChanges(system.timeline(), this.#told) : [])]
  }

  #change(): void {
    if (this.finished) return
    this.#soon(this.#random.below(2 * PACE_US), () => this.#change())
    const door = this.#doors.some(this.#random)
    if (door !== undefined) this.#ask(door, `change ${this.#told.size + 1}`)
  }

  #ask({ node, policy }: Door, reason: string): void {
    this.#open++
    this.#told.set(reason, 'unknown')
    let ended = false
    const end = (outcome: Outcome<unknown> | undefined): void => {
      if (ended) return
      ended = true
      this.#open--
      if (outcome?.ok) this.#told.set(reason, 'made')
      else if (outcome && outcome.problem.reason !== 'undetermined') {
        this.#told.set(reason, 'refused')
      }
    }
    // A thread that dies tells nobody.
    this.#soon(CALL_US, () => end(undefined))
    const key = `iam/sim/${this.#random.below(KEYS)}`
    const value = this.#random.below(4) === 0 ? undefined : new TextEncoder().encode(reason)
    const atMs = Math.max(0, node.setup.clock.wallMs())
    const note = { atMs, actor: 'a run', action: 'sim:thing:put', target: key, source: '', reason }
    const decide = () => good({ rows: [{ key, value }], note, value: undefined })
    void policy.store.change([key], decide).then(end)
  }

  /** Whoever leads the group hands it to somebody else. */
  #pass(): void {
    if (this.finished) return
    this.#soon(REIGN_US, () => this.#pass())
    const to = this.#random.pick(this.#world.nodes).name
    for (const { name, shards } of this.#world.nodes) {
      const shard = shards.find(
        (each) => each && memberOn(each, SYSTEM)?.raft.core.role === 'leader',
      )
      const transfer = { kind: 'transfer-leader', node: to } as const
      shard?.external.ask(groupActor.ref(name, SYSTEM), transfer, 2000, () => {})
    }
  }

  #soon(delayUs: number, run: () => void): void {
    this.#world.kernel.after(delayUs, { node: '', kind: 'changes' }, run)
  }
}

function witnessed({ name, setup }: SimNode): readonly Witnessed[] {
  const stored = setup.disk.rows.get(CHANGES_WORD_KEY)
  const { publicKey } = createSigner(auditOptions(name).signingSeed)
  return stored === undefined ? [] : [{ node: name, publicKey, word: readChangesWord(stored) }]
}
