/** Runs users' code on one thread: it names that code to the watchdog, and skips code that got stuck. */

import { AsyncLocalStorage } from 'node:async_hooks'
import { crc32 } from 'node:zlib'
import type { Log, Meter } from '../../base/ports.ts'
import type { RunUserCode, UserCodeLabel } from '../../core/durable/types.ts'
import type { ActivitySlot } from '../../runtime/threads/activity-slot.ts'

/** A handler with this many recent incidents is not run for keys that begin as all of theirs do. */
const SUSPEND_AFTER = 3
/** Each further incident shortens the suspended prefix, so this bounds their number. */
const MAX_PREFIX_CHARACTERS = 16

interface Site {
  readonly actorKind: string
  readonly key: string
  readonly handler: string
  /** The CRC-32 of the input. */
  readonly checksum: number
}

/** A call of users' code that has cost a node a worker thread. */
export interface Incident extends Site {
  /** Completes a sentence whose subject is the handler. */
  readonly reason: string
}

/** The key is last, because it may contain anything. */
const formatSite = ({ actorKind, handler, checksum, key }: Site): string =>
  `${actorKind}\0${handler}\0${checksum}\0${key}`

/** Reads the name of an activity that `UserCodeGuard` has begun. */
export function parseSite(activity: string): Site {
  const [actorKind = '', handler = '', checksum, ...key] = activity.split('\0')
  return { actorKind, handler, checksum: Number(checksum) || 0, key: key.join('\0') }
}

const namedError = (name: string, message: string): Error =>
  Object.assign(new Error(message), { name })

/** Tenants own actors by prefix, so the incidents of one tenant do not reach beyond its keys. */
function commonPrefix(incidents: readonly Incident[]): string {
  let prefix = ''
  for (const character of [...(incidents[0]?.key ?? '')].slice(0, MAX_PREFIX_CHARACTERS)) {
    if (!incidents.every(({ key }) => key.startsWith(prefix + character))) break
    prefix += character
  }
  return prefix
}

export class UserCodeGuard {
  readonly #slot: ActivitySlot | undefined
  #incidents: readonly Incident[]

  constructor(incidents: readonly Incident[], slot: ActivitySlot | undefined) {
    this.#incidents = incidents
    this.#slot = slot
  }

  update(incidents: readonly Incident[]): void {
    this.#incidents = incidents
  }

  /** Throws an error named `HandlerStuck` or `HandlerSuspended` instead of running known bad code. */
  readonly run: RunUserCode = <T>(label: UserCodeLabel, code: () => T): T => {
    const { kind: actorKind, key, handler, input } = label
    const site = { actorKind, key, handler, checksum: input ? crc32(input) : 0 }
    if (this.#incidents.length > 0) this.#check(site)
    this.#slot?.begin(formatSite(site))
    try {
      return runAs(label, code)
    } finally {
      this.#slot?.end()
    }
  }

  #check({ actorKind, key, handler, checksum }: Site): void {
    const incidents = this.#incidents.filter(
      (incident) => incident.actorKind === actorKind && incident.handler === handler,
    )
    const same = incidents.find((other) => other.key === key && other.checksum === checksum)
    if (same !== undefined) {
      throw namedError('HandlerStuck', `handler ${handler} of ${actorKind}/${key} ${same.reason}`)
    }
    if (incidents.length < SUSPEND_AFTER) return
    const prefix = commonPrefix(incidents)
    if (!key.startsWith(prefix)) return
    throw namedError(
      'HandlerSuspended',
      `handler ${handler} of ${actorKind}/${prefix}* is suspended, because ${incidents.length} of its recent calls had to be stopped`,
    )
  }
}

type Origin = UserCodeLabel | { readonly file: string }

const origins = new AsyncLocalStorage<Origin>()

/** Attributes the asynchronous work that `code` starts to `origin`. */
export const runAs = <T>(origin: Origin, code: () => T): T => origins.run(origin, code)

/**
 * Keeps the thread alive when a promise or a timer that users' code has left behind throws. Any other
 * uncaught exception is a bug in Plasma, and still ends the thread. Call once per thread.
 */
export function logStrayErrors(log: Log, meter: Meter): void {
  process.on('uncaughtException', function onUncaught(error: unknown) {
    const origin = origins.getStore()
    if (origin === undefined) {
      // Without the listener, Node reports the error and ends the thread as usual.
      process.off('uncaughtException', onUncaught)
      process.nextTick(() => {
        throw error
      })
      return
    }
    const fields =
      'file' in origin ? origin : { kind: origin.kind, key: origin.key, handler: origin.handler }
    const stack = error instanceof Error ? error.stack : String(error)
    log.error({ ...fields, stack }, 'actor code threw outside a handler')
    meter.count('plasma_actor_stray_errors_total')
  })
}
