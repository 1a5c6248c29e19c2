/**
 * The node's record of the users' code that was running when an actor process died. One death proves nothing: the
 * machine may have stalled, or the process may have been killed. Code that was running twice is not run again, so its
 * call fails or its work becomes a dead letter, which no restart or new leader forgets.
 */

import type { Log, Meter } from '../../base/ports.ts'
import type { Death } from '../../runtime/threads/actor-process.ts'
import { LEAKED } from '../../runtime/threads/protocol.ts'
import { handlerOf, parseActivity, type Verdicts } from './guard.ts'

interface Incident {
  readonly site: string
  readonly handler: string
  readonly reason: string
  /** Otherwise the site is only a suspect. */
  readonly isProven: boolean
}

const KEEP_MS = 600_000
const MAX_INCIDENTS = 256
/** One bad input causes two deaths. With more, the handler itself is at fault, and is suspended between them. */
const DEATHS_OF_HANDLER = 3
const FIRST_SUSPENSION_MS = 15_000
const MAX_SUSPENSION_MS = 300_000

export interface IncidentLogDeps {
  readonly node: string
  readonly log: Log
  readonly meter: Meter
  /** `verdicts` has changed. */
  onChange(): void
}

export class IncidentLog {
  readonly #deps: IncidentLogDeps
  readonly #incidents = new Set<Incident>()
  /** Each suspends its handler. */
  readonly #suspensions = new Set<Incident>()

  constructor(deps: IncidentLogDeps) {
    this.#deps = deps
  }

  get verdicts(): Verdicts {
    const proven = [...this.#incidents].filter(({ isProven }) => isProven)
    return {
      stuck: new Map(proven.map(({ site, reason }) => [site, reason])),
      suspended: new Map([...this.#suspensions].map(({ handler, reason }) => [handler, reason])),
    }
  }

  /** Returns false if the cause is unknown. */
  report({ activity, reason: cause }: Death, shard: number): boolean {
    const { node, log, meter } = this.#deps
    if (cause === LEAKED) {
      log.error({ shard, reason: cause }, 'actor code leaks memory')
      return true
    }
    const running = parseActivity(activity)
    if (running === undefined) return false
    const { site, ...label } = running
    const handler = handlerOf(label)
    const earlier = [...this.#incidents].filter((each) => each.handler === handler)
    const excess = earlier.length + 1 - DEATHS_OF_HANDLER
    const isProven = excess >= 0 || earlier.some((each) => each.site === site)
    const incident = {
      site,
      handler,
      isProven,
      reason: `ended the actor process of ${node}: ${cause}`,
    }
    log.error({ shard, ...label, reason: cause }, 'actor code ended its process')
    meter.count(
      `plasma_actor_stopped_handlers_total{kind="${label.kind}",handler=${JSON.stringify(label.handler)}}`,
    )
    if (this.#incidents.size >= MAX_INCIDENTS)
      this.#incidents.delete([...this.#incidents][0] as Incident)
    this.#keep(this.#incidents, incident, KEEP_MS)
    if (excess >= 0) {
      const forMs = Math.min(MAX_SUSPENSION_MS, FIRST_SUSPENSION_MS * 2 ** excess)
      log.error({ kind: label.kind, handler: label.handler, forMs }, 'actor handler suspended')
      this.#keep(this.#suspensions, incident, forMs)
    }
    this.#deps.onChange()
    return true
  }

  /** New code may be the fix. */
  clear(): void {
    this.#incidents.clear()
    this.#suspensions.clear()
  }

  #keep(set: Set<Incident>, incident: Incident, forMs: number): void {
    set.add(incident)
    setTimeout(() => set.delete(incident) && this.#deps.onChange(), forMs).unref()
  }
}
