/**
 * An end user's subscription. Its events are read like any other's, but a page waits until the actor's host has
 * found the user authorized as of the page's last event. Nothing is read before the first decision.
 */

import type { Rejected } from '../../core/durable/run.ts'
import type { ActorOutcome, EventPage, VerifiedUser } from '../../core/durable/types.ts'
import type { Attachment, OnPush } from './attachments.ts'
import { outcomeForUser } from './concealment.ts'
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
      const isFirst = this.#cleared === undefined
      if (type === 'value') this.#cleared = Number(data)
      else {
        const { code, text } = JSON.parse(data) as Rejected
        this.#end = problem(code, text)
      }
      if (isFirst) this.#readPage()
      this.#answer()
    })
  }

  read(done: Done<EventPage>): void {
    this.#done = done
    this.#readPage()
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

  #readPage(): void {
    if (this.#done === undefined || this.#cleared === undefined) return
    this.#events.read((page) => {
      this.#page = outcomeForUser(page)
      this.#answer()
    })
  }

  #answer(): void {
    const done = this.#done
    const outcome = this.#end ?? (this.#isCleared() ? this.#page : undefined)
    if (done === undefined || outcome === undefined) return
    this.#done = undefined
    this.#page = undefined
    done(outcome)
  }

  #isCleared(): boolean {
    return !this.#page?.ok || this.#page.value.last <= (this.#cleared ?? 0)
  }
}
