/** Runs users' code on one thread: it names that code to the watchdog, and skips code that got stuck. */

import { AsyncLocalStorage } from 'node:async_hooks'
import { crc32 } from 'node:zlib'
import type { Log, Meter } from '../../base/ports.ts'
import { abbreviate, MAX_STACK_BYTES, utf8Length } from '../../core/durable/limits.ts'
import type { RunUserCode, UserCodeLabel } from '../../core/durable/types.ts'
import type { Activity, ActivitySlot } from '../../runtime/threads/activity-slot.ts'

interface Site {
  readonly actorKind: string
  readonly key: string
  readonly handler: string
  /** The CRC-32 of the input. */
  readonly checksum: number
}

/** A call of users' code that has cost a node a user thread. */
export interface Incident extends Site {
  /** Completes a sentence whose subject is the handler. */
  readonly reason: string
}

/** Reads an activity that `UserCodeGuard` has begun. */
export function parseSite({ name, checksum }: Activity): Site {
  const [actorKind = '', handler = '', ...key] = name.slice(0, -1).split('\0')
  return { actorKind, handler, checksum, key: key.join('\0') }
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

  /** Throws an error named `HandlerStuck` instead of repeating the call of an incident. */
  readonly run: RunUserCode = <T>(label: UserCodeLabel, code: () => T): T => {
    const { kind, key, handler, input } = label
    const checksum = input ? crc32(input) : 0
    for (const other of this.#incidents) {
      if (other.checksum !== checksum || other.key !== key) continue
      if (other.actorKind !== kind || other.handler !== handler) continue
      const error = new Error(`handler ${handler} of ${kind}/${key} ${other.reason}`)
      throw Object.assign(error, { name: 'HandlerStuck' })
    }
    // The key is last, because it may contain anything.
    this.#slot?.begin([kind, handler, key], checksum)
    try {
      return runAs(label, code)
    } finally {
      this.#slot?.end()
    }
  }
}

/** The directory that deployed sources appear to be in. */
export const DEPLOYED_ROOT = '/deployed/'

const DEPLOYED_FRAME = new RegExp(`([( ])(?:file://)?${DEPLOYED_ROOT}`, 'g')

/** The frames of an exception, down to where the node has called users' code. */
export function stackOf(error: unknown): string {
  let stack = ''
  try {
    if (error instanceof Error) stack = String(error.stack)
  } catch {
    // A getter of the user has thrown.
  }
  const frames = stack.split('\n').filter((line) => /^ {4}at /.test(line))
  const end = frames.findIndex((line) => line.includes('AsyncLocalStorage.run'))
  const text = frames
    .slice(0, end < 0 ? undefined : end)
    .join('\n')
    .replaceAll(DEPLOYED_FRAME, '$1')
  return abbreviate(
    text,
    utf8Length(text) === text.length ? MAX_STACK_BYTES - 2 : MAX_STACK_BYTES / 3,
  )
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
