/** What clients, the gate and the nodes' built-in kind say about a *job*, which acts on many actors of one kind. */

import type { Conditions } from './indexes.ts'
import { checkKind } from './keys.ts'

export const BULK_ACTIONS = ['cancel', 'resume', 'retry', 'signal', 'delete', 'replay'] as const
export type BulkAction = (typeof BULK_ACTIONS)[number]

export interface JobOptions {
  /** The first condition is searched. Without any, `replay` finds the actors with dead letters. */
  readonly where?: Conditions | undefined
  /** Instead of a search: up to 1000 keys. With `where`, they must also match that. */
  readonly keys?: readonly string[] | undefined
  /** The name of the signal. */
  readonly signal?: string | undefined
  /** Its value, or the options of `cancel` or of a retry. */
  readonly input?: unknown
  /** Actors per second, up to 1000. Default: 100. */
  readonly rate?: number | undefined
}

export interface JobStatus {
  readonly phase: 'none' | 'finding' | 'acting' | 'done' | 'stopped' | 'failed'
  readonly options?: JobOptions | undefined
  readonly author?: string | undefined
  readonly startedMs?: number | undefined
  readonly endedMs?: number | undefined
  readonly found: number
  readonly applied: number
  /** Those that no longer matched, or had nothing to do. */
  readonly skipped: number
  readonly failed: number
  /** Why the job itself has failed, or is delayed. */
  readonly error?: string | undefined
}

/** A key is `TIME/ACTION/KIND`, so that the gate need not parse an input. `TIME` is any word that puts new jobs first. */
export function parseJobKey(key: string): { action: BulkAction; kind: string } | undefined {
  const [, name, kind = ''] = /^\w{1,32}\/(\w+)\/(.+)$/.exec(key) ?? []
  const action = BULK_ACTIONS.find((each) => each === name)
  return action && checkKind(kind) === undefined ? { action, kind } : undefined
}

export interface Job extends JobOptions {
  readonly action: BulkAction
  readonly kind: string
  readonly id: string
  readonly author?: string | undefined
}

/** Whether an action has changed its actor, or why it has failed. */
type Verdict = boolean | string
export type Verdicts = [key: string, verdict: Verdict][]

export interface Attempt {
  /** As for an effect. */
  once<T>(name: string, run: () => Promise<T>): Promise<T>
  readonly isLastAttempt: boolean
}

/** What a job does in the cluster. An `ApplicationError` ends the job, and after any other it tries again. */
export interface Repairs {
  /** Returns why the job cannot work. */
  check(job: Job): string | undefined
  find(job: Job, after: string): Promise<{ keys: readonly string[]; next?: string | undefined }>
  /** Applies the action to those that still match. A later attempt applies none twice. */
  act(job: Job, keys: readonly string[], attempt: Attempt): Promise<Verdicts>
}
