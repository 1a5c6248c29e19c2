/**
 * The node's record of the users' code that was running when an actor process died. One death proves nothing: the
 * machine may have stalled, or the process may have been killed. Code that was running twice is not run again, so its
 * call fails or its work becomes a dead letter, which no restart or new leader forgets.
 *
 * An effect that has blocked the thread gets no second chance until the next deployment, because each death repeats the
 * other effects of its process. If it had never returned, it is also suspended for its other inputs, and for long.
 *
 * The death in an end user's request counts against that user. It takes several users to suspend a handler, and then
 * only for end users.
 */

import { backoffMs } from '../../base/backoff.ts'
import type { Log, Meter } from '../../base/ports.ts'
import { BLOCKED, type Death } from '../../runtime/threads/actor-process.ts'
import { LEAKED } from '../../runtime/threads/protocol.ts'
import { handlerOf, parseActivity, userOf, usersOf, type Verdicts } from './guard.ts'

interface Incident {
  readonly site: string
  readonly handler: string
  readonly user: string | undefined
  readonly reason: string
  /** Otherwise the site is only a suspect. */
  readonly isProven: boolean
  /** Of an effect that has blocked: another attempt of it had returned. */
  readonly isTried?: boolean
}

interface Suspension {
  /** A key of `Verdicts.suspended`. */
  readonly subject: string
  readonly reason: string
}

const KEEP_MS = 600_000
const MAX_INCIDENTS = 256
/** One bad input causes two deaths. With more, the handler itself is at fault, and is suspended between them. */
const DEATHS_OF_HANDLER = 3
const DEATHS_OF_USER = 2
const USERS_OF_HANDLER = 3
const FIRST_SUSPENSION_MS = 15_000
const MAX_SUSPENSION_MS = 300_000
/** Of an effect that has blocked and never returned. It ends, because the cause may have been one hostile input. */
const FIRST_BLOCKED_MS = 300_000
const MAX_BLOCKED_MS = 86_400_000
const MOVE_TO_QUEUE =
  'move it to a worker: give it a queue with declareEffect, and its code to serve of plasma-cluster/worker'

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
  readonly #suspensions = new Set<Suspension>()

  constructor(deps: IncidentLogDeps) {
    this.#deps = deps
  }

  get verdicts(): Verdicts {
    const proven = [...this.#incidents].filter(({ isProven }) => isProven)
    return {
      stuck: new Map(proven.map(({ site, reason }) => [site, reason])),
      suspended: new Map([...this.#suspensions].map(({ subject, reason }) => [subject, reason])),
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
    const { site, effect, ...label } = running
    const handler = handlerOf(label)
    const { user } = label
    log.error({ shard, ...label, reason: cause }, 'actor code ended its process')
    meter.count(
      `plasma_actor_stopped_handlers_total{kind="${label.kind}",handler=${JSON.stringify(label.handler)}}`,
    )
    if (this.#incidents.size >= MAX_INCIDENTS)
      this.#incidents.delete([...this.#incidents][0] as Incident)
    const incident = { site, handler, user, reason: `ended the actor process of ${node}: ${cause}` }
    const fields = { kind: label.kind, handler: label.handler }
    if (effect !== undefined && cause.startsWith(BLOCKED)) {
      const reason = `blocked the thread, and so ${incident.reason}; ${MOVE_TO_QUEUE}`
      this.#onBlockingEffect({ ...incident, reason }, effect === 'tried', fields)
    } else this.#onSuspect(incident, fields)
    this.#deps.onChange()
    return true
  }

  /** New code may be the fix. */
  clear(): void {
    this.#incidents.clear()
    this.#suspensions.clear()
  }

  #onBlockingEffect(incident: Omit<Incident, 'isProven'>, isTried: boolean, fields: object): void {
    const { handler: subject, reason } = incident
    const earlier = [...this.#incidents].filter(({ handler }) => handler === subject)
    this.#incidents.add({ ...incident, isProven: true, isTried })
    // The process after a death has tried nothing. One bad input must not stop an effect that works for others.
    if (isTried || earlier.some((each) => each.isTried)) {
      this.#suspend({ subject, reason }, earlier.length - 1, fields)
      return
    }
    const forMs = backoffMs(FIRST_BLOCKED_MS, MAX_BLOCKED_MS, 2 * earlier.length)
    this.#deps.log.error({ ...fields, reason, forMs }, 'blocking effect suspended')
    const suspension = {
      subject,
      reason: `for ${forMs / 60_000} minutes, because it has ${reason}`,
    }
    this.#keep(this.#suspensions, suspension, forMs)
  }

  #onSuspect(incident: Omit<Incident, 'isProven'>, fields: object): void {
    const { site, handler, user, reason } = incident
    const earlier = [...this.#incidents].filter((each) =>
      user === undefined ? each.handler === handler && each.user === undefined : each.user === user,
    )
    const excess = earlier.length + 1 - (user === undefined ? DEATHS_OF_HANDLER : DEATHS_OF_USER)
    const isProven = excess >= 0 || earlier.some((each) => each.site === site)
    this.#keep(this.#incidents, { ...incident, isProven }, KEEP_MS)
    if (user === undefined) this.#suspend({ subject: handler, reason }, excess, fields)
    else if (isProven) {
      this.#suspend({ subject: userOf(user), reason }, excess, { user })
      const usersExcess = this.#provenUsers(handler) - USERS_OF_HANDLER
      this.#suspend({ subject: usersOf(handler), reason }, usersExcess, fields)
    }
  }

  #provenUsers(handler: string): number {
    const proven = [...this.#incidents].filter((each) => each.handler === handler && each.isProven)
    return new Set(proven.flatMap(({ user }) => user ?? [])).size
  }

  /** Does nothing if `excess` is negative. Each further one doubles the time. */
  #suspend({ subject, reason }: Suspension, excess: number, fields: object): void {
    if (excess < 0) return
    const forMs = backoffMs(FIRST_SUSPENSION_MS, MAX_SUSPENSION_MS, excess)
    const phrase = 'user' in fields ? 'end user suspended' : 'actor handler suspended'
    this.#deps.log.error({ ...fields, forMs }, phrase)
    const suspension = { subject, reason: `for a while, because it has repeatedly ${reason}` }
    this.#keep(this.#suspensions, suspension, forMs)
  }

  #keep<T>(set: Set<T>, item: T, forMs: number): void {
    set.add(item)
    setTimeout(() => set.delete(item) && this.#deps.onChange(), forMs).unref()
  }
}
