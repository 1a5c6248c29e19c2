/** Calls users' node-local actors with JSON. A call is sent once, and is not deduplicated. */

import type { NodeName } from '../../base/ids.ts'
import { parseStrictJson } from '../../base/json.ts'
import { MalformedMessage } from '../../base/schema.ts'
import type { ActorErrorCode, ActorId, ActorOutcome, CallResult } from '../../core/durable/types.ts'
import type { ActorDefinition, AskResult, ExternalCaller } from '../../runtime/index.ts'
import { fromJson, toJsonText } from './json.ts'

const MAX_KEY_LENGTH = 256
const MAX_INPUT_LENGTH = 256 * 1024

export interface LocalActorRouterOptions {
  readonly node: NodeName
  readonly timeoutMs: number
  readonly actors: readonly ActorDefinition[]
}

export interface LocalCall {
  /** Default: this node. The input is checked against this node's protocol in either case. */
  readonly node?: NodeName | undefined
  readonly actor: ActorId
  /** The kind of the message. */
  readonly handler: string
  /** The message's fields as a JSON object. Empty for none. */
  readonly input: string
}

type Outcome = ActorOutcome<CallResult>

const problem = (code: ActorErrorCode, text: string): Outcome => ({
  ok: false,
  problem: { code, text },
})

export class LocalActorRouter {
  readonly #external: ExternalCaller
  readonly #options: LocalActorRouterOptions

  constructor(external: ExternalCaller, options: LocalActorRouterOptions) {
    this.#external = external
    this.#options = options
  }

  has(kind: string): boolean {
    return this.#options.actors.some((actor) => actor.kind === kind)
  }

  /**
   * A one-way message returns as soon as it is sent. `Caller.reject` becomes a `threw` result named
   * `Rejected`, whose message is the error as JSON.
   */
  call(call: LocalCall, done: (outcome: Outcome) => void): void {
    const outcome = this.#send(call, done)
    if (outcome !== undefined) done(outcome)
  }

  /** Returns the outcome if it is known at once. Otherwise it goes to `done`. */
  #send(call: LocalCall, done: (outcome: Outcome) => void): Outcome | undefined {
    const { actor, handler, input, node = this.#options.node } = call
    const { kind, key } = actor
    const definition = this.#options.actors.find((other) => other.kind === kind)
    if (definition === undefined) {
      return problem('not-found', `there is no node-local actor of kind ${kind}`)
    }
    const { protocol, keys, onDemand } = definition
    const message = Object.hasOwn(protocol, handler) ? protocol[handler] : undefined
    if (message === undefined) {
      const known = Object.keys(protocol).join(', ')
      return problem('not-found', `${kind} has no message ${handler}; it has: ${known}`)
    }
    if (key.length > MAX_KEY_LENGTH) {
      return problem('invalid', `the key is longer than ${MAX_KEY_LENGTH} characters`)
    }
    if (keys.length > 0 && onDemand === undefined && !keys.includes(key)) {
      return problem('not-found', `${kind} has no key ${key}; it has: ${keys.join(', ')}`)
    }
    if (input.length > MAX_INPUT_LENGTH) {
      return problem('invalid', `the input is longer than ${MAX_INPUT_LENGTH} characters`)
    }
    if (!this.#external.isConnected(node)) {
      return problem('unavailable', `node ${node} is not connected`)
    }
    let fields: unknown
    try {
      fields = fromJson(message.body, parseStrictJson(input || '{}', 'input'))
    } catch (error) {
      return problem('invalid', `invalid input for ${kind}.${handler}: ${reasonOf(error)}`)
    }
    const to = definition.ref(node, key)
    const body = { kind: handler, ...(fields as object) } as never
    if (message.type === 'request') {
      const name = `${kind}/${key} on ${node}`
      this.#external.ask(to, body, this.#options.timeoutMs, (result) =>
        done(outcomeOf(result, name)),
      )
      return undefined
    }
    this.#external.send(to, body)
    return { ok: true, value: { type: 'returned', reply: '' } }
  }
}

function reasonOf(error: unknown): string {
  if (error instanceof MalformedMessage) return `${error.path || 'it'} must be ${error.expected}`
  return error instanceof SyntaxError ? 'it is not JSON' : (error as Error).message
}

function outcomeOf(result: AskResult<unknown, unknown>, actor: string): Outcome {
  if (result.ok) return { ok: true, value: { type: 'returned', reply: toJsonText(result.value) } }
  switch (result.reason) {
    case 'rejected':
      return {
        ok: true,
        value: { type: 'threw', name: 'Rejected', message: toJsonText(result.error) },
      }
    case 'failed':
      if (result.thrown) return { ok: true, value: { type: 'threw', ...result.thrown } }
      return problem('unavailable', `${actor} has crashed too often and stays down`)
    case 'overloaded':
      return problem('overloaded', `${actor} has a full mailbox, or its kind too many instances`)
    case 'unreachable':
      return problem('unavailable', `${actor} is not running`)
    case 'timeout':
      return problem('undetermined', `${actor} did not reply in time`)
  }
}
