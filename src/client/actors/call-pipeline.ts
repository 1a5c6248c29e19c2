/**
 * A client's open calls to one actor. Each attempt names those before it, and the actor keeps that order
 * (`core/durable/order.ts`). So an attempt need not wait for earlier replies, but only until all earlier calls are on
 * their way, in the same session.
 */

import type { CallRequest } from '../../core/durable/operations.ts'
import type { EarlierCall } from '../../core/durable/types.ts'

export interface OpenCall {
  readonly handler: string
  readonly sequence: number
  readonly bytes: number
  /** It is known to be one, so it holds back nothing. */
  readonly isQuery: boolean
  /** Set by its first turn. */
  session: string | undefined
  /** An attempt is in flight. */
  isSent: boolean
}

interface Waiter {
  /** The client's session, for a call that has none. */
  readonly current: string
  resolve(): void
}

/** More would only matter if all of these were queries. */
const MAX_GIVEN_UP = 64
/**
 * As an actor's queue counts them, and less than it takes. Calls that are early would otherwise fill it, and keep out the
 * one that they wait for.
 */
const [MAX_CALL_BYTES, MAX_SENT_BYTES] = [256 * 1024, 768 * 1024]

export class CallPipeline {
  /** The number of calls that have ended. */
  ends = 0
  /** In order. */
  readonly #open: OpenCall[] = []
  readonly #waiters = new Map<OpenCall, Waiter>()
  /** By handler, the latest calls that were given up and may still arrive. Only a call in their session passes them. */
  #givenUp: { readonly session: string; readonly calls: Map<string, number> } | undefined
  /** By session, the first call that was given up. Its result must stay for a repeat. */
  readonly #kept = new Map<string, number>()

  get isIdle(): boolean {
    return this.#open.length === 0
  }

  get hasGivenUp(): boolean {
    return this.#givenUp !== undefined
  }

  add(
    { handler, input }: Pick<CallRequest, 'handler' | 'input'>,
    sequence: number,
    isQuery: boolean,
  ): OpenCall {
    const bytes = Math.min(input.length, MAX_CALL_BYTES)
    const call = { handler, sequence, bytes, isQuery, session: undefined, isSent: false }
    this.#open.push(call)
    return call
  }

  /** Calls back, perhaps before it returns, once the call has a session and counts as sent. */
  awaitEarlierCalls(call: OpenCall, current: string, resolve: () => void): void {
    this.#waiters.set(call, { current, resolve })
    this.#advance()
  }

  stopWaiting(call: OpenCall): void {
    this.#waiters.delete(call)
  }

  earlierThan(call: OpenCall): EarlierCall[] {
    if (this.#open[0] === call && this.#givenUp === undefined) return []
    const open = new Map<string, number>()
    for (const each of this.#open) {
      if (each === call) break
      if (!each.isQuery) open.set(each.handler, each.sequence)
    }
    const earlier = Array.from(open, ([handler, sequence]) => ({
      handler,
      sequence,
      isGivenUp: false,
    }))
    const givenUp = this.#givenUp?.session === call.session ? this.#givenUp?.calls : undefined
    for (const [handler, sequence] of givenUp ?? [])
      if (sequence < call.sequence) earlier.push({ handler, sequence, isGivenUp: true })
    return earlier
  }

  /** The lowest call of the session whose result is still needed. */
  keptFrom(session: string): number {
    return this.#kept.get(session) ?? Infinity
  }

  /** The actor no longer applies any call of this session. */
  onExpired(session: string): void {
    if (this.#givenUp?.session === session) this.#givenUp = undefined
  }

  /** `answered`: the actor has run it, so it has passed all calls before it. `refused`: it never will. */
  end(call: OpenCall, outcome: 'answered' | 'refused' | 'given-up'): void {
    this.#open.splice(this.#open.indexOf(call), 1)
    this.ends++
    if (outcome === 'answered') this.#pass(call)
    if (outcome === 'given-up') this.#giveUp(call)
    this.#advance()
  }

  #pass({ session, sequence }: OpenCall): void {
    const givenUp = this.#givenUp
    if (givenUp === undefined || givenUp.session !== session) return
    for (const [handler, each] of givenUp.calls) if (each < sequence) givenUp.calls.delete(handler)
    if (givenUp.calls.size === 0) this.#givenUp = undefined
  }

  #giveUp({ session, sequence, handler }: OpenCall): void {
    if (session === undefined) return
    const calls = this.#givenUp?.session === session ? this.#givenUp.calls : new Map()
    if (calls.size < MAX_GIVEN_UP || calls.has(handler))
      calls.set(handler, Math.max(sequence, calls.get(handler) ?? 0))
    this.#givenUp = { session, calls }
    this.#kept.set(session, Math.min(sequence, this.keptFrom(session)))
  }

  #advance(): void {
    let ahead: string | undefined
    let bytes = 0
    for (const call of this.#open) {
      bytes += call.bytes
      if (this.#waiters.size === 0 || bytes > MAX_SENT_BYTES) return
      const waiter = this.#waiters.get(call)
      const session = call.session ?? this.#givenUp?.session ?? waiter?.current
      if (waiter !== undefined && (ahead === undefined || ahead === session)) {
        this.#waiters.delete(call)
        Object.assign(call, { session, isSent: true })
        waiter.resolve()
      }
      if (call.isQuery) continue
      if (!call.isSent || (ahead !== undefined && ahead !== call.session)) return
      ahead = call.session
    }
  }
}
