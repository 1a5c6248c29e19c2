/**
 * A client's puts, deletes and compare-and-sets. Some clients use a session to deduplicate retries.
 */

import type { Problem } from '../../../src/api/flaredb/router/outcome.ts'
import { RETRY_REFUSED } from '../../../src/api/flaredb/router/writer.ts'
import { EMPTY } from '../../../src/base/bytes.ts'
import {
  type IdempotencyKey,
  type Timestamp,
  timestamp,
} from '../../../src/core/flaredb/region/types.ts'
import { bytesOf } from '../../chainfire/workload/requests.ts'
import { type ClientHandle, RECONNECT_US } from './client-context.ts'
import type { WriteCall } from './history.ts'

export class Writes {
  readonly #client: ClientHandle
  readonly #usesSession: boolean
  #session: Timestamp | undefined
  #sequence = 0

  constructor(client: ClientHandle, usesSession: boolean) {
    this.#client = client
    this.#usesSession = usesSession
  }

  /** With a session, a write whose response is lost is retried under the same sequence number. */
  write(key: string, value: string | undefined, expect: bigint | undefined): void {
    const call: WriteCall = {
      type: 'write',
      key,
      value,
      expect,
      outcome: undefined,
      ...this.#client.newCall(),
    }
    this.#client.begin(call)
    if (!this.#usesSession) {
      this.#send(call, undefined)
      return
    }
    this.#sequence++
    const sequence = this.#sequence
    const send = (): void => {
      const session = this.#session
      if (session === undefined) this.#openSession(send)
      else this.#send(call, { session, sequence, ackedBelow: sequence })
    }
    this.#client.setRetry(send)
    send()
  }

  #openSession(onOpened: () => void): void {
    this.#client.connection?.router.getTimestamps(1, (result) => {
      if (!result.ok) {
        this.#client.onResponse(result)
        return
      }
      this.#session = result.value.first
      onOpened()
    })
  }

  #send(call: WriteCall, session: IdempotencyKey | undefined): void {
    const { key, value, expect } = call
    const op = {
      key: bytesOf(key),
      action: value === undefined ? ('delete' as const) : ('put' as const),
      value: value === undefined ? EMPTY : bytesOf(value),
      ttlMs: 0,
      expect: expect === undefined ? undefined : timestamp(expect),
    }
    const { scheduler } = this.#client.context
    const sentUs = scheduler.nowUs
    this.#client.connection?.router.write('', op, session, (result) => {
      if (this.#client.pending !== call) return
      if (result.ok && session !== undefined && this.#dropResponse()) return
      if (result.ok && result.value.type === 'written') {
        call.outcome = result.value
        this.#client.knownVersions.set(key, value === undefined ? 0n : result.value.version)
      } else if (result.ok && result.value.type === 'mismatch') {
        const found = result.value.versions[0] ?? 0n
        call.outcome = { type: 'mismatch', found }
        this.#client.knownVersions.set(key, found)
      } else if (result.ok) {
        return
      } else if (session !== undefined && result.problem.reason === 'undetermined') {
        // A full disk ends the retries early, although the session has forgotten nothing.
        if (!result.problem.text.includes(RETRY_REFUSED))
          call.undeterminedAfterUs = Math.min(
            call.undeterminedAfterUs ?? Number.POSITIVE_INFINITY,
            scheduler.nowUs - sentUs,
          )
        this.#client.scheduleNext(RECONNECT_US)
        return
      } else {
        // This attempt was rejected, but an earlier one may have been applied.
        call.outcome = this.#client.retries > 0 ? INDETERMINATE : result.problem
      }
      this.#client.onResponse(result)
    })
  }

  /** Randomly discards a response and schedules a retry. Returns whether it did. */
  #dropResponse(): boolean {
    const { context, random } = this.#client
    if (context.lostResponseRetryUs === undefined || random.below(2) === 0) return false
    this.#client.scheduleNext(random.below(context.lostResponseRetryUs))
    return true
  }
}

const INDETERMINATE: Problem = {
  reason: 'undetermined',
  text: 'an earlier attempt got no response',
}
