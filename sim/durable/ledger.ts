/**
 * The actor of the `actors` suite, in two versions. It appends everything that it does to its state,
 * so the final states are a complete record for the checkers.
 */

import {
  type DurableActor,
  type DurableContext,
  defineDurableActor,
  handler,
  type QueryContext,
  query,
  z,
} from '../../src/actors/index.ts'
import { COLLECTIONS, defineCollections, type Read, Rows, type Step } from './rows.ts'

const entry = z.union([
  z.tuple([z.enum(['call', 'cancel', 'failed']), z.string()]),
  /** A message's ID, and the key of the other actor. */
  z.tuple([z.enum(['sent', 'received']), z.string(), z.string()]),
  /** A timer's ID, and when it is due or has fired. */
  z.tuple([z.enum(['set', 'fired']), z.string(), z.number()]),
  z.tuple([z.literal('rows'), z.custom<Step>()]),
])
export type Entry = z.infer<typeof entry>

const action = z.object({
  /** Unique in the run. */
  id: z.string(),
  /** Each route is a message that is passed on along these keys. `FAILS` makes a receiver throw. */
  routes: z.array(z.array(z.string())).default([]),
  setTimer: z.object({ id: z.string(), afterMs: z.number() }).optional(),
  cancelTimer: z.string().optional(),
  /** How the handler fails after it has done all of the above. */
  failure: z.enum(['throw', 'invalid-state']).optional(),
})
export type Action = z.input<typeof action>

/** The reply of the query `read`, with the length of the log that it has seen. */
export interface Answer {
  readonly length: number
  readonly read: Read
}

/** In a route, and as the ID of a timer. */
export const FAILS = '!'

type Context = DurableContext<'ring'>

function send(log: Entry[], id: string, route: readonly string[], context: Context): void {
  const [to, ...rest] = route
  if (to === undefined) return
  if (rest[0] !== FAILS) log.push(['sent', id, to])
  context.send(ledgerV1, to).receive?.({ id, rest })
}

/** Sends a message, so that an effect of a failed handler would be seen. */
function fail(log: Entry[], id: string, context: Context): never {
  log.push(['failed', id])
  send(log, id, [context.self.key], context)
  throw new Error(`${id} fails on purpose`)
}

function perform(log: Entry[], input: z.output<typeof action>, context: Context): number {
  const { id, routes, setTimer, cancelTimer, failure } = input
  const position = log.push(['call', id]) - 1
  for (const [i, route] of routes.entries()) send(log, `${id}.${i}`, route, context)
  if (cancelTimer !== undefined) {
    log.push(['cancel', cancelTimer])
    context.cancelTimer('ring', cancelTimer)
  }
  if (setTimer !== undefined) {
    if (setTimer.id !== FAILS) log.push(['set', setTimer.id, context.nowMs + setTimer.afterMs])
    context.setTimer('ring', setTimer.afterMs, setTimer.id)
  }
  if (failure === 'throw') fail(log, id, context)
  if (failure === 'invalid-state') log.push(['failed', 0 as never])
  return position
}

/** The versions keep their log in different fields, so a missed migration loses it. */
function defineLedger<State extends z.ZodType>(
  version: number,
  state: State,
  logOf: (state: z.output<State>) => Entry[],
  migrations = {},
): DurableActor {
  const message = z.object({ id: z.string(), rest: z.array(z.string()) })
  /** Every handler and timer begins with this, also one that will fail. */
  const begin = (current: z.output<State>, id: string, context: Context): Entry[] => {
    const log = logOf(current)
    for (const step of new Rows(context, version).change(id)) log.push(['rows', step])
    return log
  }
  return defineDurableActor({
    kind: 'ledger',
    version,
    state,
    migrations,
    collections: defineCollections(version),
    timers: {
      ring(current, id, context: Context) {
        const log = begin(current, `${id}${logOf(current).length}`, context)
        if (id === FAILS) fail(log, id, context)
        log.push(['fired', id, context.nowMs])
        if (context.random() < 0.3) send(log, `t${log.length}`, ['a'], context)
      },
    },
    handlers: {
      /** Returns the position of the call in the log. */
      perform: handler(action, (current: z.output<State>, input, context: Context) =>
        perform(begin(current, input.id, context), input, context),
      ),
      length: handler(z.undefined(), (current: z.output<State>) => logOf(current).length),
      /** Reads all of a collection, or something at random. */
      read: query(z.enum(COLLECTIONS).optional(), (current, all, context: QueryContext): Answer => {
        const rows = new Rows(context, version)
        const read = all === undefined ? rows.read() : rows.range(all, { limit: 100 })
        return { length: logOf(current as z.output<State>).length, read }
      }),
      receive: handler(message, (current: z.output<State>, { id, rest }, context: Context) => {
        const log = begin(current, id, context)
        if (rest[0] === FAILS) fail(log, id, context)
        log.push(['received', id, context.sender?.key ?? ''])
        send(log, id, rest, context)
      }),
    },
  })
}

const stateV1 = z.object({ log: z.array(entry).default([]) })
const stateV2 = z.object({
  entries: z.array(entry).default([]),
})
export type LedgerState = z.infer<typeof stateV1> | z.infer<typeof stateV2>

export const ledgerV1: DurableActor = defineLedger(1, stateV1, ({ log }) => log)
export const ledgerV2: DurableActor = defineLedger(2, stateV2, ({ entries }) => entries, {
  1: ({ log }: z.infer<typeof stateV1>) => ({ entries: log }),
})
