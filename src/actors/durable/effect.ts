/** Effects: the asynchronous work of durable actors, such as calls of other services. */

import type { z } from 'zod'
import { checkEffect } from '../../core/durable/check-definition.ts'
import type { ActorId, RetryOptions } from '../../core/durable/types.ts'
import type { Logger } from './logger.ts'

/** What an attempt of an effect gets besides its input. */
export interface EffectContext<Secret extends string = never, Chunk = unknown> {
  /** A UUID that is the same in every attempt. Pass it to the API, so that it does the work once. */
  readonly idempotencyKey: string
  /** Aborts at the timeout, and when the effect was cancelled or has its result. */
  readonly signal: AbortSignal
  /** From 1. */
  readonly attempt: number
  /** The actor that has started the effect. */
  readonly actor: ActorId
  readonly secrets: Readonly<Record<Secret, string>>
  /** Its lines are written at once, without the effect's secrets. */
  readonly log: Logger
  /** If this attempt is traced, the value for the `traceparent` header of its requests. */
  readonly traceparent: string | undefined
  /** Sends a chunk of up to 64 KiB to the clients that follow this effect. Throws unless it matches the effect's `chunk`. */
  publish(chunk: Chunk): void
  /** The queue from which a worker has taken it. */
  readonly queue: string | undefined
  /** What this attempt or an earlier one has last saved under the name, or undefined. */
  saved(name: string): unknown
  /**
   * Saves a JSON value for later attempts, and resolves once it is committed. Rejects if the attempt is over. Any other value,
   * or one beyond 1,000 values or 1 MB in all, ends the effect with `invalid-output`, unless you catch that.
   */
  save(name: string, value: unknown): Promise<void>
  /**
   * Returns what an earlier attempt has saved under the name, or else runs the function and saves its value. The function gets
   * a UUID that follows from the name. An exception is not saved, and only after one may this attempt use the name again.
   */
  once<T>(name: string, run: (idempotencyKey: string) => T | PromiseLike<T>): Promise<T>
}

export interface EffectOptions<
  Input extends z.ZodType,
  Output extends z.ZodType,
  Secret extends string,
  Name extends string = string,
  Chunk = unknown,
> {
  /** Shown in logs and metrics, and names its fake in a simulation. */
  readonly name: Name
  readonly input: Input
  /** Only what this schema returns is stored, up to 1 MiB. Otherwise the result has the reason `invalid-output`. */
  readonly output: Output
  /** What `publish` takes. Chunks are not stored. */
  readonly chunk?: z.ZodType<unknown, Chunk> | undefined
  /** Per attempt. Default: 30 000. */
  readonly timeoutMs?: number
  /** Default: 8 attempts, with delays from 500 to 60 000 ms. A workflow then parks and goes on trying, unless you set `attempts`. */
  readonly retry?: RetryOptions
  /** The most attempts at a time on one user thread, up to 1000. Default: 100. */
  readonly concurrency?: number
  /** Variables of the environment that `run` gets. They are removed from error messages, and an output with one is refused. */
  readonly secrets?: readonly Secret[]
  /** Returns a JSON value or nothing. It is retried if it throws anything but an `ApplicationError`. */
  run(
    input: z.output<Input>,
    context: EffectContext<NoInfer<Secret>, NoInfer<Chunk>>,
  ): Promise<z.input<Output>>
}

export interface DeclaredEffectOptions<
  Input extends z.ZodType,
  Output extends z.ZodType,
  Secret extends string,
  Name extends string = string,
  Chunk = unknown,
> extends Omit<EffectOptions<Input, Output, Secret, Name, Chunk>, 'run' | 'concurrency'> {
  /** Where its attempts wait for a worker, unless a call chooses another. Up to 128 letters, digits, dots, hyphens or underscores. */
  readonly queue: string
}

/** The result of `defineEffect` or `declareEffect`. */
export interface Effect<
  Input extends z.ZodType = z.ZodType,
  Output extends z.ZodType = z.ZodType,
  Name extends string = string,
> extends Required<Omit<EffectOptions<Input, Output, string, Name>, 'retry'>> {
  readonly queue?: string | undefined
  readonly isEffect: true
  readonly retry: Required<RetryOptions>
  /** Its author has set `retry.attempts`. Otherwise a workflow goes on trying. */
  readonly limitsAttempts: boolean
}

/** The result of `declareEffect`. */
export interface DeclaredEffect<
  Input extends z.ZodType = z.ZodType,
  Output extends z.ZodType = z.ZodType,
  Name extends string = string,
  Secret extends string = string,
  Chunk = unknown,
> extends Effect<Input, Output, Name> {
  readonly queue: string
  /** Only for the compiler. */
  readonly types?: { readonly secret: Secret; readonly chunk: Chunk }
}

/** Defines an effect, which a handler starts with `context.run`. Throws a `TypeError` if an option is invalid. */
export function defineEffect<
  Input extends z.ZodType,
  Output extends z.ZodType,
  Secret extends string = never,
  Name extends string = string,
  Chunk = never,
>(options: EffectOptions<Input, Output, Secret, Name, Chunk>): Effect<Input, Output, Name> {
  return effectOf(options, false) as Effect<Input, Output, Name>
}

/** Declares an effect that runs in workers, which `implement` it. Throws a `TypeError` if an option is invalid. */
export function declareEffect<
  Input extends z.ZodType,
  Output extends z.ZodType,
  Secret extends string = never,
  Name extends string = string,
  Chunk = never,
>(
  options: DeclaredEffectOptions<Input, Output, Secret, Name, Chunk>,
): DeclaredEffect<Input, Output, Name, Secret, Chunk> {
  const run = () => Promise.reject(new TypeError(`${options.name} runs only in a worker`))
  return Object.assign(
    effectOf(options, true) as DeclaredEffect<Input, Output, Name, Secret, Chunk>,
    { run },
  )
}

function effectOf(
  options: Omit<EffectOptions<z.ZodType, z.ZodType, string, string, unknown>, 'run'>,
  isDeclared: boolean,
): object {
  const { timeoutMs = 30_000, concurrency = 100, secrets = [], chunk } = options
  const retry = { attempts: 8, backoffMs: 500, maxBackoffMs: 60_000, ...options.retry }
  const effect = { ...options, timeoutMs, secrets, retry, chunk }
  const error = checkEffect(isDeclared ? effect : { ...effect, concurrency }, isDeclared)
  if (error !== undefined) throw new TypeError(`effect ${effect.name}: ${error}`)
  const limitsAttempts = options.retry?.attempts !== undefined
  return { ...effect, concurrency, limitsAttempts, isEffect: true }
}
