/**
 * An end user's subscription. Its events are read like any other's, but a page waits until the actor's host has
 * found the user authorized as of the page's last event.
 */

import type { Rejected } from '../../core/durable/run.ts'
import type { ActorOutcome, EventPage, VerifiedUser } from '../../core/durable/types.ts'
import type { Attachment, OnPush } from './attachments.ts'
import { type Done, problem } from './outcome.ts'
import type { Subscription } from './subscriptions.ts'

export class GuardedSubscription implements Subscription {
  readonly #events: Subscription
  readonly #guard: Attachment
  /** The last event that the user may read. Undefined before the first decision. */
  #cleared: number | undefined
  #page: ActorOutcome<EventPage> | undefined
  #end: ActorOutcome<never> | undefined
  #done: Done<EventPage> | undefined

  constructor(events: Subscription, attach: (onPush: OnPush) => Attachment) {
    this.#events = events
    this.#guard = attach(({ type, data }) => {
      if (type === 'value') this.#cleared = Number(data)
      else {
        const { code, text } = JSON.parse(data) as Rejected
        this.#end = problem(code, text)
      }
      this.#answer()
    })
  }

  read(done: Done<EventPage>): void {
    this.#done = done
    this.#events.read((page) => {
      this.#page = page
      this.#answer()
    })
    this.#answer()
  }

  renew(user: VerifiedUser): void {
    this.#guard.renew(user)
  }

  close(): void {
    this.#done = undefined
    this.#events.close()
    this.#guard.close()
  }

  #answer(): void {
    const done = this.#done
    const outcome = this.#end ?? (this.#isCleared() ? this.#page : undefined)
    if (done === undefined || outcome === undefined) return
    this.#done = undefined
    this.#page = undefined
    done(outcome)
  }

  /** Even a problem tells something about the actor. */
  #isCleared(): boolean {
    if (this.#cleared === undefined) return false
    return !this.#page?.ok || this.#page.value.last <= this.#cleared
  }
}
