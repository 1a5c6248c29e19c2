/** Runs the asynchronous code of effects, outside of any actor. The simulator uses it too, with fakes. */

import { hash } from 'node:crypto'
import type { Claim, StartAttempt } from '../../actors/durable/attempt.ts'
import type { Effect, EffectContext } from '../../actors/durable/effect.ts'
import { exceptionOf } from '../../actors/durable/exception.ts'
import { hostActor } from '../../actors/durable/protocol.ts'
import { boundedJson, describeIssues, parseInput } from '../../actors/durable/values.ts'
import { ApplicationError } from '../../core/durable/application-error.ts'
import { MAX_REPLY_BYTES } from '../../core/durable/limits.ts'
import type { ActorId, CallResult, RunUserCode } from '../../core/durable/types.ts'
import type { ExternalCaller } from '../../runtime/index.ts'

export interface EffectThread {
  readonly runUserCode: RunUserCode
  readonly environment: Readonly<Record<string, string | undefined>>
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
    const done = (result: CallResult): void =>
      thread.external()?.send(to, { kind: 'attempt-ended', token, result })
    return runAttempt(claim, done, thread)
  }

/** Returns a function that aborts the attempt's signal. */
export function runAttempt(
  claim: Claim,
  done: (result: CallResult) => void,
  thread: EffectThread,
): ReturnType<StartAttempt> {
  const controller = new AbortController()
  const label = { ...claim.actor, handler: claim.effect.name, input: claim.task.input }
  // Like the start, the listeners of the signal must not run within an actor's input.
  const later = <T>(code: () => T | Promise<T>): Promise<T> =>
    Promise.resolve().then(() => thread.runUserCode(label, code))
  const { secrets } = claim.effect
  const hide = (text: string): string => hideSecrets(text, secrets, thread.environment)
  void later(() => perform(claim, controller.signal, thread, hide))
    .then(
      (reply): CallResult => ({ type: 'returned', reply }),
      (error: unknown): CallResult => ({ type: 'threw', ...describe(error, hide) }),
    )
    .then(done)
  return (reason) => void later(() => controller.abort(REASONS[reason]())).catch(() => {})
}

/** Returns the output as JSON. */
async function perform(
  { effect, actor, task }: Claim,
  signal: AbortSignal,
  thread: EffectThread,
  hide: (text: string) => string,
): Promise<string> {
  const input = parseInput(effect.name, effect.input, task.input)
  if ('error' in input) throw new TypeError(input.error)
  const secrets: Record<string, string> = {}
  for (const name of effect.secrets) {
    const value = thread.environment[name]
    if (!value) throw new Error(`${name} is not set; add it to the environment of every node`)
    secrets[name] = value
  }
  const idempotencyKey = idempotencyKeyOf(actor, task.id)
  const context = { idempotencyKey, signal, attempt: task.attempts, actor: { ...actor }, secrets }
  const returned = await (thread.run?.(effect, input.value, context) ??
    effect.run(input.value, context))
  const output = effect.output.safeParse(returned)
  if (!output.success) {
    const issues = describeIssues('output', output.error)
    throw new TypeError(`the output of ${effect.name} is invalid: ${issues}`)
  }
  const text = boundedJson(output.data, 'output', MAX_REPLY_BYTES)
  return boundedJson(withoutSecrets(text, hide), 'output', MAX_REPLY_BYTES)
}

function withoutSecrets(json: string, hide: (text: string) => string): unknown {
  const revive = (_: string, value: unknown): unknown => {
    if (typeof value === 'string') return hide(value)
    if (typeof value !== 'object' || value === null || Array.isArray(value)) return value
    return Object.fromEntries(Object.entries(value).map(([name, each]) => [hide(name), each]))
  }
  return json === '' ? undefined : JSON.parse(json, revive)
}

/** Never throws. Secrets are removed before the message is shortened, which could otherwise leave a part of one. */
function describe(error: unknown, hide: (text: string) => string) {
  const exception = exceptionOf(error, (message) => {
    // `fetch` says only "fetch failed".
    const { cause } = Object(error)
    return hide(cause instanceof Error ? `${message}: ${cause.message}` : message)
  })
  const { code, message, data = '' } = exception
  if (code === undefined) return exception
  return exceptionOf(new ApplicationError(code, message, withoutSecrets(data, hide)))
}

function hideSecrets(
  text: string,
  names: readonly string[],
  environment: EffectThread['environment'],
): string {
  let hidden = text
  for (const name of names) {
    const value = environment[name]?.trim()
    if (!value) continue
    for (const form of new Set([
      value,
      encodeURIComponent(value),
      JSON.stringify(value).slice(1, -1),
    ])) {
      hidden = hidden.replaceAll(form, () => `[${name}]`)
    }
  }
  return hidden
}

/** A UUID of version 8, from a name (RFC 9562, appendix B.2). */
export function idempotencyKeyOf({ kind, key }: ActorId, task: number): string {
  const hex = hash('sha256', `${kind}/${key}/${task}`)
  return `${hex.slice(0, 8)}-${hex.slice(8, 12)}-8${hex.slice(13, 16)}-8${hex.slice(17, 20)}-${hex.slice(20, 32)}`
}
