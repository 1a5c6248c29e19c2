/**
 * Before a strong namespace becomes an eventual one: locks anywhere of transactions that began before. Whoever met one
 * later might have to ask a region for the fate that is forgotten there. Every region is read once.
 */

import { EMPTY } from '../../../base/bytes.ts'
import type { RegionId, Timestamp } from '../../../core/region/types.ts'
import type { AskOutcome, Context } from '../../../runtime/actor.ts'
import { address } from '../../../runtime/address.ts'
import type { OracleStamps, OracleStampsAre } from '../../../wire/messages/oracle.ts'
import type { RegionRead, RegionReadDone } from '../../../wire/messages/region.ts'
import { SYSTEM, TIMESTAMP_ORACLE } from '../options.ts'
import type { Driving } from './driving.ts'
import type { Leaders } from './leaders.ts'

const AT_ONCE = 64

export class LockSweep {
  readonly #driving: Driving
  readonly #leaders: Leaders
  /** Drawn when all regions were sealed. */
  #before: Timestamp | undefined
  #drawing = false
  readonly #free = new Set<RegionId>()
  readonly #asked = new Set<RegionId>()
  #held: RegionId | undefined

  constructor(driving: Driving, leaders: Leaders) {
    this.#driving = driving
    this.#leaders = leaders
  }

  get waits(): string {
    return this.#held === undefined ? '' : `; transactions hold locks in region ${this.#held}`
  }

  /** Asks on; true: no such lock is left. */
  clear(context: Context): boolean {
    const before = this.#before
    if (before === undefined) {
      this.#draw(context)
      return false
    }
    this.#held = undefined
    let clear = true
    for (const { descriptor, leader } of this.#driving.picture.regions.all()) {
      const { id, epoch, namespace } = descriptor
      if (this.#free.has(id) || !this.#mayLock(namespace)) continue
      clear = false
      this.#held ??= id
      if (leader === undefined || this.#asked.has(id) || this.#asked.size >= AT_ONCE) continue
      const query = { op: 'locks', from: EMPTY, to: EMPTY, before, limit: 1 } as const
      const read: RegionRead = { kind: 'region.read', epoch, query }
      this.#asked.add(id)
      this.#leaders.ask(address(leader, 'region', String(id)), read, context, (outcome) => {
        this.#asked.delete(id)
        if (isFree(outcome)) this.#free.add(id)
      })
    }
    return clear
  }

  /** Eventual regions have none. */
  #mayLock(namespace: Parameters<Driving['picture']['namespaceOf']>[0]): boolean {
    const record = this.#driving.picture.namespaceOf(namespace)
    return record?.namespace.mode === 'strong'
  }

  #draw(context: Context): void {
    if (this.#drawing) return
    this.#drawing = true
    const ask: OracleStamps = { kind: 'oracle.stamps', count: 1 }
    const oracle = address(context.self.node, TIMESTAMP_ORACLE, SYSTEM)
    this.#leaders.ask(oracle, ask, context, (outcome) => {
      this.#drawing = false
      if (!outcome.ok || outcome.message.kind !== 'oracle.stamps-are') return
      this.#before = (outcome.message as OracleStampsAre).first
    })
  }
}

function isFree(outcome: AskOutcome): boolean {
  if (!outcome.ok || outcome.message.kind !== 'region.read-done') return false
  const { answer } = outcome.message as RegionReadDone
  return answer.op === 'locks' && answer.locks.length === 0
}
