/**
 * The audit of a run: doors on all threads note decisions and events while everything breaks. At the end each chain must
 * be whole by all that is known of it, and hold what was answered for, and every refusal of a thread that lived on.
 */

import { AuditCheck } from '../../src/actors/iam/audit/audit-check.ts'
import { auditActor } from '../../src/actors/iam/audit/protocol.ts'
import { linkRange, readLinkRow } from '../../src/actors/iam/audit/rows.ts'
import { checkpointShape, NODE_CHAINS, recordIn } from '../../src/actors/iam/audit/schemas.ts'
import { createSigner } from '../../src/base/crypto.ts'
import { bodyOf } from '../../src/core/iam/audit/chain.ts'
import type { Checkpoint } from '../../src/core/iam/audit/checkpoint.ts'
import { type AuditRecord, PLAIN_RECORD } from '../../src/core/iam/audit/record.ts'
import type { KeyRange, Row } from '../../src/storage/store.ts'
import type { Finding } from '../engine/checkers/violation.ts'
import { keyText } from '../engine/checkers/timeline.ts'
import type { SimNode } from '../engine/world/node.ts'
import type { Stream } from '../engine/world/random.ts'
import type { World } from '../engine/world/world.ts'
import { auditOptions } from './audit-options.ts'
import type { Door, Doors } from './endpoints.ts'

const PACE_US = 15_000
const DECISIONS = 2000
const ALL = { rows: 1_000_000, bytes: 1e9 }

export class AuditPart {
  readonly #world: World
  readonly #random: Stream
  readonly #doors: Doors
  /** How often each door refused somebody. */
  readonly #refused = new Map<Door, number>()
  /** Of whom somebody was told that it happened, by node. */
  readonly #answered = new Map<string, string[]>()
  /** Doors that were there when all had come to rest. */
  #survivors: readonly Door[] = []
  #noted = 0
  #open = 0
  #stopped = false

  constructor(world: World, doors: Doors) {
    this.#world = world
    this.#doors = doors
    this.#random = world.randomness.stream('audit', '')
  }

  start(): void {
    if (this.finished) return
    this.#soon(PACE_US, () => this.start())
    const door = this.#doors.some(this.#random)
    if (door === undefined) return
    this.#noted++
    if (this.#random.below(4) === 0) this.#happen(door, `event ${this.#noted}`)
    else this.#decide(door)
  }

  get finished(): boolean {
    return this.#stopped || this.#noted >= DECISIONS
  }

  stop(): void {
    this.#stopped = true
  }

  /** What still keeps it from being at rest. */
  lacking(): readonly string[] {
    if (this.#open > 0) return [`${this.#open} events wait for their records`]
    this.#survivors = this.#doors.living
    const waiting = this.#survivors.find(({ audit }) => audit.pendingRecords > 0)
    if (waiting !== undefined) return [`a door of ${waiting.node.name} still has records`]
    return this.#world.nodes.flatMap(({ name, shards }) => {
      const actor = shards
        .map((shard) => shard?.inspectActor(auditActor, name))
        .find((it) => it !== undefined)
      const { last, published } = (actor ?? {}) as Record<string, number>
      if (last !== undefined && last === published) return []
      return [`the chain of ${name} goes to ${last}, and others know of ${published}`]
    })
  }

  /** After clean stops. */
  judge(): Finding[] {
    const known = this.#known()
    return this.#world.nodes.flatMap((node) => this.#judge(node, known))
  }

  #judge(node: SimNode, known: readonly Checkpoint[]): Finding[] {
    const { name, setup } = node
    const chain = `${name}/${`${name}-0`.padEnd(32, '0')}`
    const { publicKey } = createSigner(auditOptions(name).signingSeed)
    const own = known.filter((checkpoint) => checkpoint.chain === chain)
    const check = new AuditCheck({ chain, publicKey }, (key) => setup.disk.rows.get(key), own)
    const rows = this.#rows(node, linkRange(1, 1e9))
    check.take(rows)
    const { findings, first } = check.close()
    const wrong = findings.map(
      ({ fault, seq, says }) => `record ${seq} of ${name} (${fault}) ${says}`,
    )
    // What was removed for its age cannot be looked for.
    if (wrong.length === 0 && first === 1) wrong.push(...this.#lost(node, rows))
    return wrong.map((sentence) => ({ promise: 'audit', sentence }))
  }

  #lost(node: SimNode, rows: readonly Row[]): string[] {
    const records = rows.map((row) => recordIn(bodyOf(readLinkRow(row).link as Uint8Array)))
    const told = new Set(records.map(({ reason }) => reason))
    const lost = (this.#answered.get(node.name) ?? []).filter((event) => !told.has(event))
    const wrong = lost.map((event) => `${event} was answered for by ${node.name} and is not there`)
    for (const door of this.#survivors.filter((each) => each.node === node)) {
      const mine = records.filter(
        ({ source, outcome }) => source === door.name && outcome === 'denied',
      )
      const noted = mine.reduce((sum, { count }) => sum + count, 0)
      const refused = this.#refused.get(door) ?? 0
      if (noted < refused) {
        wrong.push(`${node.name} refused ${refused} at ${door.name} and notes ${noted}`)
      }
    }
    return wrong
  }

  /** All that group `system` ever kept of any chain: a later word takes none back. */
  #known(): readonly Checkpoint[] {
    const past = this.#world.system?.timeline()
    return Array.from({ length: past?.last ?? 0 }, (_, i) => past?.eventsAt(i + 1) ?? [])
      .flat()
      .filter(({ type, kv }) => type === 'put' && keyText(kv.key).startsWith(NODE_CHAINS.from))
      .map(({ kv }) => checkpointShape.decode(kv.value))
  }

  #rows({ setup }: SimNode, range: KeyRange): readonly Row[] {
    return setup.disk.rows.page(range, ALL).rows
  }

  #decide(door: Door): void {
    const allowed = this.#random.below(2) === 0
    const record = this.#record(door, allowed ? 'allowed' : 'denied')
    // Some are equal.
    const principal = { kind: 'user', id: `u${this.#random.below(5)}` } as const
    const whole = { ...record, principal, source: door.name }
    if (allowed) {
      door.audit.recordAllowed(() => whole)
      return
    }
    this.#refused.set(door, (this.#refused.get(door) ?? 0) + 1)
    door.audit.recordDenied(whole)
  }

  #happen(door: Door, reason: string): void {
    const { name } = door.node
    const { process } = door.node
    this.#open++
    let ended = false
    const end = (): void => {
      if (!ended) this.#open--
      ended = true
    }
    // Whoever waited at a thread that died hears nothing.
    this.#soon(8_000_000, end)
    door.audit.recordEvent({ ...this.#record(door, 'allowed'), kind: 'token', reason }, (noted) => {
      end()
      if (noted && process === door.node.process) {
        this.#answered.set(name, [...(this.#answered.get(name) ?? []), reason])
      }
    })
  }

  #record({ node }: Door, outcome: AuditRecord['outcome']): AuditRecord {
    const atMs = Math.max(0, node.setup.clock.wallMs())
    return { ...PLAIN_RECORD, atMs, untilMs: atMs, kind: 'authz', action: 'sim:thing:do', outcome }
  }

  #soon(delayUs: number, run: () => void): void {
    this.#world.kernel.after(delayUs, { node: '', kind: 'audit' }, run)
  }
}
