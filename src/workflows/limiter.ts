/** A limit on concurrency and rate for the whole cluster: one actor per key, with a queue of deferred requests. */

import {
  type ActorId,
  ApplicationError,
  collection,
  type DurableActor,
  type DurableContext,
  defineDurableActor,
  internalHandler,
  query,
  type Requester,
  z,
} from 'plasma-cluster/actors'
import type { Method } from './method.ts'
import { checkOptions, MAX_DELAY_MS } from './options.ts'
import { hashOf } from './values.ts'

/** Each limit applies to each key. Set at least one of `concurrency` and `rate`. */
export interface LimiterOptions {
  /** Unique among workflows and actors. */
  readonly kind: string
  /** The most places that are held at a time. Without it, a place need not be released. */
  readonly concurrency?: number
  /** The most places that are given out within any `perMs` milliseconds. */
  readonly rate?: { readonly count: number; readonly perMs: number }
  /** A place that others wait for is taken back after this long, without notice. Default: never. */
  readonly maxHoldMs?: number
}

/** The result of `defineLimiter`: a durable actor with these handlers. */
export type Limiter = DurableActor<
  unknown,
  {
    /** The reply comes when the requester has a place. */
    acquire: Method<void, void, 'internal'>
    /** Takes the ID of the sender's request, and frees its place or ends its wait. */
    release: Method<number, void, 'internal'>
    /** `holders` has the oldest 20. */
    status: Method<
      void,
      { waiting: number; held: number; holders: (ActorId & { sinceMs: number })[] },
      'query'
    >
  }
> & { readonly role: 'limiter' }

/** The places that one handler gives out or probes. */
const BATCH = 32
const SHOWN_HOLDERS = 20
/** While others wait, holders are probed this soon after a request, and then ever more rarely. */
const PROBE_MS = 5000

const duration = z.number().min(1).max(MAX_DELAY_MS)
const limiterOptions = z
  .strictObject({
    kind: z.string(),
    concurrency: z.int().positive().optional(),
    rate: z.strictObject({ count: z.int().positive(), perMs: duration }).optional(),
    maxHoldMs: duration.optional(),
  })
  .refine(({ concurrency, rate }) => concurrency ?? rate, 'set concurrency, rate or both')

const limiterState = z.object({ lastTicket: z.int().default(0), probeMs: z.number().optional() })
type State = z.output<typeof limiterState>

const byTicket = { key: z.int() }
const collections = {
  waiting: collection(z.custom<Requester>(), byTicket),
  holders: collection(z.custom<Requester & { sinceMs: number }>(), byTicket),
  /** Of those two, by `requestKey`. */
  tickets: collection(z.int()),
  /** When the latest places were given out. */
  grants: collection(z.number(), byTicket),
}
type Context = DurableContext<'admit' | 'probe' | 'probe-more' | 'expire', typeof collections>

/** An actor's key may be too long for that of a row. */
const requestKey = ({ kind, key, id }: ActorId & { id: number }): string =>
  `${id} ${hashOf([kind, key])}`

/** Defines a limiter. Export it like an actor. Throws a `TypeError` if an option is invalid. */
export function defineLimiter(options: LimiterOptions): Limiter {
  checkOptions(`limiter ${options?.kind}`, limiterOptions, options)
  return defineDurableActor({
    kind: options.kind,
    role: 'limiter',
    state: limiterState,
    collections,
    timers: {
      admit: (state, _, context) => admit(options, state, context),
      probe(state, _, context) {
        const [newest] = context.collections.holders.range({ limit: 1, reverse: true })
        const stalledMs = context.nowMs - (newest?.value.sinceMs ?? context.nowMs)
        state.probeMs = undefined
        probe(context, 0)
        admit(options, state, context, Math.max(PROBE_MS, stalledMs / 2))
      },
      'probe-more': (_, after, context) => probe(context, Number(after)),
      expire: (_, _id, context) => context.deleteSelf(),
    },
    onWithdraw(state, requester, context) {
      remove(context, requestKey(requester))
      admit(options, state, context)
    },
    handlers: {
      acquire: internalHandler(z.void(), (state, _, context) => {
        const requester = context.defer()
        context.collections.waiting.put(++state.lastTicket, requester)
        context.collections.tickets.put(requestKey(requester), state.lastTicket)
        admit(options, state, context)
      }),
      release: internalHandler(z.int(), (state, id, context) => {
        remove(context, requestKey({ ...(context.sender as ActorId), id }))
        admit(options, state, context)
      }),
      status: query(z.void(), (_, _input, { collections: { waiting, holders } }) => ({
        waiting: waiting.count(),
        held: holders.count(),
        holders: holders.range({ limit: SHOWN_HOLDERS }).map(({ value }) => value),
      })),
    },
    results: {
      probed: {
        of: z.boolean(),
        data: z.string(),
        run(state, result, context) {
          if (!result.ok || result.value) return
          remove(context, result.data)
          admit(options, state, context)
        },
      },
    },
  }) as never
}

/** Gives out the free places, and sets the timers for those that still wait. */
function admit(options: LimiterOptions, state: State, context: Context, probeAfterMs = PROBE_MS) {
  const { waiting, holders } = context.collections
  let waitMs = 0
  for (let granted = 0; granted < BATCH; granted++) {
    const [first] = waiting.range({ limit: 1 })
    if (first === undefined) break
    waitMs = Math.max(makeRoom(options, context), expireGrant(options, context))
    if (waitMs > 0) break
    grant(options, context, first.key, first.value)
  }
  if (waiting.count() > 0 && waitMs < Infinity) context.setTimer('admit', waitMs)
  else context.cancelTimer('admit')

  const isFull = waiting.count() > 0 && holders.count() >= (options.concurrency ?? Infinity)
  if (isFull && context.nowMs + probeAfterMs < (state.probeMs ?? Infinity)) {
    state.probeMs = context.nowMs + probeAfterMs
    context.setTimer('probe', probeAfterMs)
  }

  if (waiting.count() + holders.count() > 0) context.cancelTimer('expire')
  else context.setTimer('expire', Math.max(PROBE_MS, options.rate?.perMs ?? 0))
}

/** Takes back a place that was held for too long. Returns 0 if one is free, or else when to try again. */
function makeRoom({ concurrency = Infinity, maxHoldMs }: LimiterOptions, context: Context): number {
  const { holders } = context.collections
  if (holders.count() < concurrency) return 0
  const [oldest] = holders.range({ limit: 1 })
  if (oldest === undefined || maxHoldMs === undefined) return Infinity
  const leftMs = oldest.value.sinceMs + maxHoldMs - context.nowMs
  if (leftMs <= 0) remove(context, requestKey(oldest.value))
  return holders.count() < concurrency ? 0 : Math.max(1, leftMs)
}

/** Forgets a grant that no longer counts. Returns 0 if the rate allows another, or else when to try again. */
function expireGrant(
  { rate }: LimiterOptions,
  { collections: { grants }, nowMs }: Context,
): number {
  const [oldest] = grants.range({ limit: 1 })
  if (oldest === undefined || rate === undefined) return 0
  const leftMs = oldest.value + rate.perMs - nowMs
  if (leftMs <= 0) grants.delete(oldest.key)
  return grants.count() < rate.count ? 0 : Math.max(1, leftMs)
}

function grant(options: LimiterOptions, context: Context, ticket: number, to: Requester): void {
  const { waiting, holders, tickets, grants } = context.collections
  waiting.delete(ticket)
  if (options.concurrency === undefined) tickets.delete(requestKey(to))
  else holders.put(ticket, { ...to, sinceMs: context.nowMs })
  if (options.rate !== undefined) grants.put(ticket, context.nowMs)
  context.reply(to, undefined)
}

function remove(context: Context, request: string): void {
  const { waiting, holders, tickets } = context.collections
  const ticket = tickets.get(request)
  if (ticket === undefined) return
  const waiter = waiting.get(ticket)
  if (waiter) context.reply(waiter, new ApplicationError('released', 'it has stopped waiting'))
  tickets.delete(request)
  waiting.delete(ticket)
  holders.delete(ticket)
}

/** Asks whether the holders after this ticket still exist. */
function probe(context: Context, after: number): void {
  const holders = context.collections.holders.range({ after, limit: BATCH })
  const old = holders.filter(({ value }) => value.sinceMs + PROBE_MS <= context.nowMs)
  for (const { value } of old) context.probe(value, { onResult: 'probed', data: requestKey(value) })
  if (old.length === BATCH) context.setTimer('probe-more', 0, `${old.at(-1)?.key}`)
}
