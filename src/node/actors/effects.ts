/** Runs the asynchronous code of effects, outside of any actor. The simulator uses it too, with fakes. */

import { hash } from 'node:crypto'
import { exceptionOf } from '../../actors/durable/code/exception.ts'
import { parseWith } from '../../actors/durable/code/prototypes.ts'
import {
  boundedJson,
  checkedJson,
  describeIssues,
  parseInput,
} from '../../actors/durable/code/values.ts'
import type { Effect, EffectContext } from '../../actors/durable/effect.ts'
import type { Claim, StartAttempt } from '../../actors/durable/effects/attempt.ts'
import { createLogger, type Logger, type UserLog } from '../../actors/durable/logger.ts'
import { hostActor } from '../../actors/durable/protocol.ts'
import { strictJson } from '../../base/json.ts'
import { traceIdOf, traceparentOf } from '../../base/tracer.ts'
import { causesOf } from '../../core/durable/causes.ts'
import {
  abbreviate,
  checkSize,
  MAX_BROADCAST_BYTES,
  MAX_REPLY_BYTES,
} from '../../core/durable/limits.ts'
import type { ActorId, AttemptResult, RunUserCode } from '../../core/durable/types.ts'
import type { ExternalCaller } from '../../runtime/index.ts'
import { Secrets } from './secrets.ts'

export interface EffectThread {
  readonly runUserCode: RunUserCode
  readonly environment: Readonly<Record<string, string | undefined>>
  readonly userLog?: UserLog | undefined
  readonly stackOf?: ((error: unknown) => string) | undefined
  /** The attempt has appended chunks to its log. */
  onPublished?(): void
  /** Default: the effect's own `run`. */
  run?(effect: Effect, input: unknown, context: EffectContext<string>): Promise<unknown>
}

const REASONS = {
  timeout: () => new DOMException('the attempt has timed out', 'TimeoutError'),
  cancelled: () => new DOMException('the effect is no longer needed', 'AbortError'),
}

export const attemptStarter =
  (thread: EffectThread & { external(): Pick<ExternalCaller, 'send'> | undefined }): StartAttempt =>
  (claim, host, token) => {
    const to = hostActor.ref(host.node, host.key)
    const done = (result: AttemptResult): void =>
      thread.external()?.send(to, { kind: 'attempt-ended', token, result })
    const onPublished = (): void =>
      thread.external()?.send(to, { kind: 'attempt-published', token })
    return runAttempt(claim, done, { ...thread, onPublished })
  }

/** Returns a function that aborts the attempt's signal. */
export function runAttempt(
  claim: Claim,
  done: (result: AttemptResult) => void,
  thread: EffectThread,
): ReturnType<StartAttempt> {
  const controller = new AbortController()
  const label = { ...claim.actor, handler: claim.effect.name, input: claim.task.input }
  // Like the start, the listeners of the signal must not run within an actor's input.
  const later = <T>(code: () => T | Promise<T>): Promise<T> =>
    Promise.resolve().then(() => thread.runUserCode(label, code))
  const secrets = new Secrets(claim.effect.secrets, thread.environment)
  void later(() => perform(claim, controller.signal, thread, secrets))
    .catch((error: unknown) => failureOf(error, secrets, thread))
    .then(done)
  return (reason) => void later(() => controller.abort(REASONS[reason]())).catch(() => {})
}

async function perform(
  claim: Claim,
  signal: AbortSignal,
  thread: EffectThread,
  secrets: Secrets,
): Promise<AttemptResult> {
  const { effect, actor, task } = claim
  const input = parseInput(effect.name, effect.input, task.input)
  if ('error' in input) throw new TypeError(input.error)
  const context = {
    idempotencyKey: idempotencyKeyOf(actor, task.id),
    signal,
    attempt: task.attempts,
    actor: { ...actor },
    secrets: secrets.values(),
    log: loggerOf(claim, thread, secrets),
    traceparent: traceparentOf(claim.trace),
    publish: publisher(claim, thread, secrets),
  }
  const output = await (thread.run?.(effect, input.value, context) ??
    effect.run(input.value, context))
  // The work is done, so nothing that fails from here on may cause another attempt.
  try {
    return { type: 'returned', reply: encodeOutput(effect, output, secrets) }
  } catch (error) {
    const { message } = exceptionOf(error, (text) => secrets.hide(text))
    return invalidOutput(`${effect.name} has returned, but its output cannot be stored: ${message}`)
  }
}

function loggerOf(
  { effect, actor, task, trace }: Claim,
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

function publisher({ effect, chunks }: Claim, thread: EffectThread, secrets: Secrets) {
  const { name, chunk: schema } = effect
  return (chunk: unknown): void => {
    if (schema === undefined)
      throw new TypeError(`${name} cannot publish; give it a "chunk" schema`)
    const { value } = checkedJson(chunk, schema, 'chunk', name, MAX_BROADCAST_BYTES)
    const text = boundedJson(value ?? null, 'chunk', MAX_BROADCAST_BYTES)
    const secret = secrets.findIn(text)
    if (secret) throw new TypeError(`a chunk of ${name} contains the secret ${secret}`)
    // One message until the host has read the log, or a loop would fill its mailbox.
    if (chunks?.isRead) thread.onPublished?.()
    chunks?.append(text)
  }
}

function encodeOutput(effect: Effect, output: unknown, secrets: Secrets): string {
  const parsed = parseWith(effect.output, output)
  if (!parsed.success) throw new TypeError(describeIssues('output', parsed.error))
  const text = strictJson(parsed.data, 'output')
  const tooLarge = checkSize('it', text, MAX_REPLY_BYTES)
  if (tooLarge) throw new RangeError(`${tooLarge}; store it elsewhere, and return a reference`)
  const secret = secrets.findIn(text)
  if (secret) throw new TypeError(`it contains the secret ${secret}; leave that part out`)
  return text
}

/** Never throws. Secrets are removed before the message is shortened, which could otherwise leave a part of one. */
function failureOf(error: unknown, secrets: Secrets, { stackOf }: EffectThread): AttemptResult {
  const edit = (text: string): string => secrets.hide(text)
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
    return Object(error).isApplicationError === true
  } catch {
    return false
  }
}

const invalidOutput = (message: string): AttemptResult => ({
  type: 'invalid-output',
  message: abbreviate(message),
})

/** A UUID of version 8, from a name (RFC 9562, appendix B.2). */
export function idempotencyKeyOf({ kind, key }: ActorId, task: number): string {
  const hex = hash('sha256', `${kind}/${key}/${task}`)
  return `${hex.slice(0, 8)}-${hex.slice(8, 12)}-8${hex.slice(13, 16)}-8${hex.slice(17, 20)}-${hex.slice(20, 32)}`
}
