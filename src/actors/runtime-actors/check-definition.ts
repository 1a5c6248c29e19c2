/**
 * Checks the definitions of runtime actors, because Node runs TypeScript without checking its
 * types.
 */

import { propertiesOf } from '../../base/properties.ts'
import { rosterGroupProtocol } from '../roster-group/protocol.ts'
import { encodePayload } from './payload.ts'

const KIND = /^[a-z][a-z0-9-]{0,39}$/
const KEY = /^[\w.-]{0,40}$/
const MESSAGE_KIND = /^[a-zA-Z][\w-]{0,63}$/
const MAX_KEYS = 1000
/** The kinds of the actors that every node runs. A test keeps this list complete. */
export const BUILT_IN_KINDS = [
  ...[
    'external',
    'failure-detector',
    'node-diagnostics',
    'node-health-monitor',
    'snapshot-limiter',
    'members-follower',
  ],
  ...['membership', 'raft-group', 'lease-expirer', 'watch-hub', 'watch-server', 'watch-client'],
]

type Options = Readonly<Record<string, unknown>>
type Problems = Iterable<string>

export function checkActor(options: object): void {
  throwFirst(options, ['create', 'restart'], function* ({ create, restart = {} }) {
    yield* functionProblems('create', create)
    const policy = propertiesOf(restart)
    yield* unknownKeys('restart', policy, ['delayMs', 'maxDelayMs', 'intensity', 'periodMs'])
    for (const [name, value] of Object.entries(policy)) {
      const min = name === 'intensity' ? 0 : 1
      if (typeof value !== 'number' || !(value >= min))
        yield `restart.${name} must be a number of at least ${min}`
    }
  })
}

export function checkReplicatedActor(options: object): void {
  throwFirst(options, ['initialState', 'commands', 'queries'], function* (given) {
    const protocol = propertiesOf(given.protocol)
    const [commands, queries] = [propertiesOf(given.commands), propertiesOf(given.queries)]
    yield* unknownKeys('commands', commands, Object.keys(protocol))
    yield* unknownKeys('queries', queries, Object.keys(protocol))
    for (const [kind, entry] of Object.entries(protocol)) {
      if (kind in rosterGroupProtocol) yield `Raft uses the name ${kind}; rename your request`
      if (propertiesOf(entry).type !== 'request') yield `protocol.${kind} must be a request()`
      if (kind in commands === kind in queries)
        yield `the request ${kind} needs a function in exactly one of commands and queries`
      yield* functionProblems(kind, commands[kind] ?? queries[kind])
    }
    if (given.initialState === undefined) return
    yield* functionProblems('initialState', given.initialState)
    const state: unknown = (given.initialState as () => unknown)()
    if (!state || Object.getPrototypeOf(state) !== Object.prototype)
      yield 'initialState must return a plain object, such as { count: 0 } or { items: new Map() }'
    encodePayload(state, `the initial state of ${given.kind}`)
  })
}

/**
 * Throws a `TypeError` unless the result of `create` has exactly one handler for each entry of the
 * protocol.
 */
export function checkHandlers(kind: string, protocol: object, actor: unknown): void {
  const { handlers } = propertiesOf(actor)
  if (handlers === undefined) throw invalid(kind, 'create must return { handlers: { … } }')
  const names = Object.keys(protocol)
  const [problem] = [
    ...unknownKeys('handlers', propertiesOf(handlers), names),
    ...names.flatMap((name) => [...handlerProblems(name, propertiesOf(handlers)[name])]),
  ]
  if (problem !== undefined) throw invalid(kind, problem)
}

/**
 * Throws a `TypeError` if the options of a context's function are no object, or have another name.
 */
export function checkOptionNames(name: string, options: unknown, known: readonly string[]): void {
  if (typeof options !== 'object' || options === null)
    throw new TypeError(`${name}() takes its options as an object, such as { timeoutMs: 500 }`)
  for (const problem of unknownKeys(`the last argument of ${name}()`, propertiesOf(options), known))
    throw new TypeError(problem)
}

const invalid = (kind: unknown, problem: string): TypeError =>
  new TypeError(`invalid actor${typeof kind === 'string' ? ` ${kind}` : ''}: ${problem}`)

function throwFirst(given: object, ownKeys: string[], ownProblems: (options: Options) => Problems) {
  const options = propertiesOf(given)
  for (const problem of commonProblems(options, ownKeys)) throw invalid(options.kind, problem)
  for (const problem of ownProblems(options)) throw invalid(options.kind, problem)
}

function* commonProblems(options: Options, ownKeys: readonly string[]): Problems {
  const { kind, protocol, keys = [''] } = options
  yield* unknownKeys('the definition', options, ['kind', 'protocol', 'keys', ...ownKeys])
  if (typeof kind !== 'string' || !KIND.test(kind))
    yield "kind must have 1 to 40 lower-case letters, digits and dashes, as in 'lock-server'"
  if (BUILT_IN_KINDS.includes(String(kind))) yield 'this kind is built in; choose another name'
  if (typeof protocol !== 'object' || protocol === null)
    yield 'protocol must be an object, such as { ping: message({}) }'
  for (const [name, entry] of Object.entries(propertiesOf(protocol))) {
    if (!MESSAGE_KIND.test(name) || name in Object.prototype)
      yield `a message cannot be named "${name}"; use letters, digits and dashes`
    if (!['message', 'request'].includes(String(propertiesOf(entry).type)))
      yield `protocol.${name} must be the result of message() or request()`
  }
  const isKey = (key: unknown): boolean => typeof key === 'string' && KEY.test(key)
  const isList = Array.isArray(keys) && keys.length > 0 && keys.length <= MAX_KEYS
  if (!isList || !keys.every(isKey) || new Set(keys).size < keys.length)
    yield `keys must list 1 to ${MAX_KEYS} different strings, each of up to 40 letters, digits, dots and dashes`
}

function* unknownKeys(subject: string, object: Options, known: readonly string[]): Problems {
  for (const key of Object.keys(object))
    if (!known.includes(key)) yield `${subject} has "${key}", but may have only ${known.join(', ')}`
}

function* functionProblems(name: string, value: unknown): Problems {
  if (typeof value !== 'function') yield `${name} must be a function`
  else if (value.constructor.name !== 'Function')
    yield `${name} must not be async or a generator, because it cannot wait${name === 'create' ? '; start an async function from it with context.spawn()' : ''}`
}

function* handlerProblems(name: string, value: unknown): Problems {
  if (typeof value !== 'function') yield `handlers.${name} must be a function`
  else if (isGenerator(value))
    yield `handlers.${name} must not be a generator; to wait, make it async and use await`
}

/** Whether a call of the function would only return a generator, and run none of its code. */
export const isGenerator = (code: object): boolean =>
  code.constructor.name.endsWith('GeneratorFunction')
