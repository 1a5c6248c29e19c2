/** What the actor of a run stores. */

import { collection, type DurableContext, type Requester, z } from 'plasma-cluster/actors'
import type { RunEnd, RunError } from './status.ts'
import type { Stored } from './values.ts'

export const runState = z.object({
  status: z.enum(['none', 'running', 'parked', 'completed', 'failed', 'cancelled']).default('none'),
  waitingFor: z.array(z.string()).default([]),
  /** When each of those has begun. */
  sinceMs: z.array(z.number()).optional(),
  /** The attempts of its effects that were repeated. */
  retries: z.int().optional(),
  /** The longest of its effects, if that took a second or more. */
  slowest: z.object({ step: z.string(), ms: z.number() }).optional(),
  value: z.unknown().optional(),
  /** The value is in the collection `result` instead. */
  isValueLarge: z.boolean().optional(),
  error: z.custom<RunError>().optional(),
  startedMs: z.number().optional(),
  startedBy: z.string().optional(),
  parkedMs: z.number().optional(),
  endedMs: z.number().optional(),
  inputHash: z.string().optional(),
  /** Changes at each checkpoint, so that a late result cannot end a new step with the same ID. */
  journal: z.string().default(''),
  isCancelled: z.boolean().optional(),
  /** The message of a cancellation by force. */
  forced: z.string().optional(),
  /** Of a replay that takes several handlers: its position, and how often it was evicted. */
  replay: z.object({ row: z.int(), losses: z.int() }).optional(),
  lastSignal: z.int().default(0),
})
export type RunState = z.output<typeof runState>

export const collections = {
  journal: collection(z.string(), { key: z.int() }),
  /** Those that no step has taken, by name and number. */
  signals: collection(z.custom<Stored & { atMs: number }>(), {
    key: z.tuple([z.string(), z.int()]),
  }),
  /** Those that wait for the result, by their numbers. */
  waiters: collection(z.custom<Requester & { isUser?: true }>(), { key: z.int() }),
  result: collection(z.unknown()),
}

export const events = { ended: z.custom<RunEnd>() }

/** `wake` ends a sleep, and `proceed` continues work that was too much for one handler. An alert counts `retry-parked`. */
type Timer = 'wake' | 'retry-parked' | 'proceed' | 'answer' | 'expire'

export type RunContext = DurableContext<Timer, typeof collections, typeof events>

export const isLive = ({ status }: Pick<RunState, 'status'>): boolean =>
  status === 'running' || status === 'parked'

/** The names of the result handlers. They are stored with the pending tasks. */
export const ON_REPLY = 'on-reply'
export const ON_RUN = 'on-run'
export const onEffect = ({ name }: { readonly name: string }): string => `ran-${name}`
