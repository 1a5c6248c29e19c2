/** Runs the asynchronous code of effects, outside of any actor. Workers use it too, and so does the simulator, with fakes. */

import { encodeOutput, idempotencyKeyOf, unstorable } from '../actors/durable/code/effect-values.ts'
import { exceptionOf } from '../actors/durable/code/exception.ts'
import { parseWith } from '../actors/durable/code/prototypes.ts'
import { boundedJson, checkedJson, parseInput } from '../actors/durable/code/values.ts'
import type { Effect, EffectContext } from '../actors/durable/effect.ts'
import { createLogger, type Logger, type UserLog } from '../actors/durable/logger.ts'
import { parseJson, stringifyJson } from '../base/json.ts'
import { propertiesOf } from '../base/properties.ts'
import { traceIdOf, traceparentOf } from '../base/tracer.ts'
import { causesOf } from '../core/durable/causes.ts'
import type { ChunkLog } from '../core/durable/chunk-log.ts'
import { abbreviate, MAX_BROADCAST_BYTES, MAX_REPLY_BYTES } from '../core/durable/limits.ts'
import type { Task } from '../core/durable/record.ts'
import { NOTHING_SAVED, type SavedValues } from '../core/durable/saved.ts'
import type { ActorId, AttemptResult, RunUserCode } from '../core/durable/types.ts'
import { type Commit, Progress, Unsavable } from './progress.ts'
import { Secrets } from './secrets.ts'

/** One attempt of an effect. On a node, it is the host's `Claim`. A worker builds it with `attemptOf`. */
export interface Attempt {
  readonly effect: Effect
  readonly actor: ActorId
  readonly saved?: SavedValues | undefined
  /** The trace context of the attempt's own span. */
  readonly trace?: string | undefined
  readonly task: Pick<Task, 'id' | 'attempts' | 'input' | 'queue'>
  readonly chunks?: Pick<ChunkLog, 'isRead' | 'append'> | undefined
  /** Of a worker's. Its host applies the schemas to the output and the chunks. */
  readonly remote?: { readonly idempotencyKey: string }
}

/** How an attempt reaches its host. */
export interface AttemptLink {
  end(result: AttemptResult): void
  /** Only a worker has this. It is called instead of `end` if the worker's schema rejects the input. */
  rejectInput?(message: string): void
  /** It has appended chunks to its log. */
  onPublished(): void
  readonly save: Commit
}

export interface EffectThread {
  readonly runUserCode: RunUserCode
  readonly environment: Readonly<Record<string, string | undefined>>
  readonly userLog?: UserLog | undefined
  readonly stackOf?: ((error: unknown) => string) | undefined
  /** Default: the effect's own `run`. */
  run?(effect: Effect, input: unknown, context: EffectContext<string>): Promise<unknown>
}

export const ATTEMPT_OVER = 'the value was not saved, because the attempt is over'

const REASONS = {
  timeout: () => new DOMException('the attempt has timed out', 'TimeoutError'),
  cancelled: () => new DOMException('the effect is no longer needed', 'AbortError'),
}

/** Returns a function that aborts the attempt's signal. */
export function runAttempt(
  claim: Attempt,
  link: AttemptLink,
  thread: EffectThread,
): (reason: keyof typeof REASONS) => void {
  const controller = new AbortController()
  const label = {
    ...claim.actor,
    handler: claim.effect.name,
    input: claim.task.input,
    isEffect: true,
  }
  // Like the start, the listeners of the signal must not run within an actor's input.
  const later = <T>(code: () => T | Promise<T>): Promise<T> =>
    Promise.resolve().then(() => thread.runUserCode(label, code))
  const secrets = new Secrets(claim.effect.secrets, thread.environment)
  void later(() => perform(claim, controller.signal, link, thread, secrets))
    .catch((error: unknown) => failureOf(error, secrets, thread))
    .then((result) => result && link.end(result))
  return (reason) => void later(() => controller.abort(REASONS[reason]())).catch(() => {})
}

async function perform(
  claim: Attempt,
  signal: AbortSignal,
  link: AttemptLink,
  thread: EffectThread,
  secrets: Secrets,
): Promise<AttemptResult | undefined> {
  const { effect, actor, task, saved = NOTHING_SAVED } = claim
  const input = parseInput(effect.name, effect.input, task.input)
  if ('error' in input && link.rejectInput) return void link.rejectInput(input.error)
  if ('error' in input) throw new TypeError(input.error)
  const idempotencyKey = claim.remote?.idempotencyKey ?? idempotencyKeyOf(actor, task)
  const progress = new Progress(saved, idempotencyKey, link.save, secrets)
  const context = {
    idempotencyKey,
    signal,
    attempt: task.attempts,
    actor: { ...actor },
    queue: task.queue ?? effect.queue,
    secrets: secrets.values(),
    log: loggerOf(claim, thread, secrets),
    traceparent: traceparentOf(claim.trace),
    publish: publisher(claim, link, secrets),
    ...progress.methods,
  }
  try {
    const output = await (thread.run?.(effect, input.value, context) ??
      effect.run(input.value, context))
    return resultOf(claim, output, secrets)
  } catch (error) {
    // Such as those of the calls that have succeeded beside the one that threw.
    await progress.flushed
    throw error
  }
}

/** The work is done, so nothing that fails here may cause another attempt. */
function resultOf({ effect, remote }: Attempt, output: unknown, secrets: Secrets): AttemptResult {
  try {
    const encoded = encodeOutput(effect, output)
    const isReusable = !remote || isFixedPoint(effect.output, encoded)
    const reply = isReusable ? encoded : boundedJson(output, 'output', MAX_REPLY_BYTES)
    const secret = secrets.findIn(reply)
    if (secret) throw new TypeError(`it contains the secret ${secret}; leave that part out`)
    return { type: 'returned', reply }
  } catch (error) {
    return unstorable(effect, exceptionOf(error, (text) => secrets.hide(text)).message)
  }
}

/** Whether the schema leaves its own output as it is. Otherwise a host must get what the schema was given. */
function isFixedPoint(schema: Effect['output'], json: string): boolean {
  try {
    const again = parseWith(schema, parseJson(json))
    return again.success && stringifyJson(again.data) === json
  } catch {
    return false
  }
}

function loggerOf(
  { effect, actor, task, trace }: Attempt,
  { userLog }: EffectThread,
  secrets: Secrets,
): Logger {
  const origin = {
    ...actor,
    effect: effect.name,
    attempt: task.attempts,
    traceId: traceIdOf(trace),
  }
  const hide = (text: string): string => secrets.hide(text)
  return createLogger(userLog?.level ?? 'error', (line) => userLog?.write(origin, [line]), hide)
}

function publisher({ effect, chunks, remote }: Attempt, link: AttemptLink, secrets: Secrets) {
  const { name, chunk: schema } = effect
  return (chunk: unknown): void => {
    if (schema === undefined)
      throw new TypeError(`${name} cannot publish; give it a "chunk" schema`)
    const given = checkedJson(chunk, schema, 'chunk', name, MAX_BROADCAST_BYTES)
    const encoded = boundedJson(given.value ?? null, 'chunk', MAX_BROADCAST_BYTES)
    const text = !remote || isFixedPoint(schema, encoded) ? encoded : given.text || 'null'
    const secret = secrets.findIn(text)
    if (secret) throw new TypeError(`a chunk of ${name} contains the secret ${secret}`)
    // One message until the host has read the log, or a loop would fill its mailbox.
    if (chunks?.isRead) link.onPublished()
    chunks?.append(text)
  }
}

/** Never throws. Secrets are removed before the message is shortened, which could otherwise leave a part of one. */
function failureOf(error: unknown, secrets: Secrets, { stackOf }: EffectThread): AttemptResult {
  const edit = (text: string): string => secrets.hide(text)
  if (Unsavable.is(error)) return invalidOutput(edit(error.message))
  const causes = causesOf(error, { edit, stackOf })
  // `fetch` says only "fetch failed". The message of a refusal may reach an end user.
  const reason = !isApplicationError(error) && (causes[1]?.message || causes[1]?.code)
  const exception = exceptionOf(error, (text) => (reason ? `${edit(text)}: ${reason}` : edit(text)))
  // A refusal is final, even if it cannot be stored.
  if (exception.code === undefined && isApplicationError(error))
    return invalidOutput(exception.message)
  const secret = secrets.findIn(`${exception.data ?? ''} ${JSON.stringify(exception.code ?? '')}`)
  if (secret === undefined) return { type: 'threw', ...exception, causes: JSON.stringify(causes) }
  return invalidOutput(
    `the data of the error ${edit(`${exception.code}`)} contains the secret ${secret}; leave that part out`,
  )
}

function isApplicationError(error: unknown): boolean {
  try {
    return propertiesOf(error).isApplicationError === true
  } catch {
    return false
  }
}

const invalidOutput = (message: string): AttemptResult => ({
  type: 'invalid-output',
  message: abbreviate(message),
})
