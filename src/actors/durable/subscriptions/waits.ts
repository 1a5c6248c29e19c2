/**
 * The waits of one host's actors, and the members that follow them. A wait that no member follows is withdrawn after a
 * while, which is long enough for its client to reconnect.
 */

import type { KeyText } from '../../../base/bytes.ts'
import { actorRow } from '../../../core/durable/keys.ts'
import type { WaitChange } from '../../../core/durable/outcomes.ts'
import type { CallResult } from '../../../core/durable/types.ts'
import type { Timer } from '../../../runtime/index.ts'
import type { HostContext } from '../host/host-context.ts'
import type { Subscriber } from './subscriber.ts'

/** Beyond this, the oldest are withdrawn at once. */
const MAX_UNATTENDED = 50_000

interface Wait {
  readonly row: KeyText
  readonly id: string
}

const keyOf = ({ row, id }: Wait): string => `${id} ${row}`

const waitOf = ({ request }: Subscriber): Wait => ({
  row: actorRow(request.actor),
  id: request.wait ?? '',
})

export class Waits {
  readonly #context: HostContext
  readonly #graceMs: number
  readonly #withdraw: (row: KeyText, id: string) => void
  readonly #followers = new Map<string, Set<Subscriber>>()
  /** Oldest first. */
  readonly #unattended = new Map<string, Wait & { readonly dueMs: number }>()
  /** Those whose waits have ended, so that their leaving means nothing. The reply may be too costly to store. */
  readonly #answered = new WeakMap<Subscriber, CallResult | undefined>()
  readonly #timer: Timer

  constructor(context: HostContext, graceMs: number, withdraw: (row: KeyText, id: string) => void) {
    this.#context = context
    this.#graceMs = graceMs
    this.#withdraw = withdraw
    this.#timer = context.createTimer(() => this.#expire())
  }

  isFollowed(row: KeyText, id: string): boolean {
    return this.#followers.has(keyOf({ row, id }))
  }

  /** Call it only for a member that was admitted to the wait. */
  follow(subscriber: Subscriber): void {
    const key = keyOf(waitOf(subscriber))
    this.#followers.set(key, (this.#followers.get(key) ?? new Set<Subscriber>()).add(subscriber))
    this.#unattended.delete(key)
  }

  replyFor(subscriber: Subscriber): CallResult | undefined {
    return this.#answered.get(subscriber)
  }

  leave(subscriber: Subscriber): void {
    const wait = waitOf(subscriber)
    const followers = this.#followers.get(keyOf(wait))
    if (!followers?.delete(subscriber) || followers.size > 0) return
    this.#followers.delete(keyOf(wait))
    if (!this.#answered.has(subscriber)) this.expect(wait.row, wait.id)
  }

  /** Call it for a wait that has begun, or that an earlier host has left. */
  expect(row: KeyText, id: string): void {
    const key = keyOf({ row, id })
    if (this.#followers.has(key) || this.#unattended.has(key)) return
    this.#unattended.set(key, { row, id, dueMs: this.#context.nowMs + this.#graceMs })
    if (this.#unattended.size > MAX_UNATTENDED) this.#timer.start(0)
    else if (!this.#timer.pending) this.#timer.start(this.#graceMs)
  }

  /** Call it once the end of a wait is committed. Returns the members that must learn of it. */
  end(row: KeyText, { id, reply }: WaitChange): Subscriber[] {
    const key = keyOf({ row, id })
    const subscribers = [...(this.#followers.get(key) ?? [])]
    for (const subscriber of subscribers) this.#answered.set(subscriber, reply?.result)
    this.#unattended.delete(key)
    if (this.#unattended.size === 0) this.#timer.cancel()
    return subscribers
  }

  #expire(): void {
    const { nowMs } = this.#context
    for (const [key, { row, id, dueMs }] of this.#unattended) {
      if (dueMs > nowMs && this.#unattended.size <= MAX_UNATTENDED) {
        this.#timer.start(dueMs - nowMs)
        return
      }
      this.#unattended.delete(key)
      this.#withdraw(row, id)
    }
  }
}
