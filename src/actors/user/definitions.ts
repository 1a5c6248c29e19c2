/** Recognizes and checks the definitions that users pass to a node or to the simulator. */

import { checkKind } from '../../core/durable/keys.ts'
import type { DurableActor } from '../durable/definition.ts'
import type { NodeActorDeps } from '../options.ts'
import { builtInKinds } from '../tree.ts'
import type { LocalActor, UserActor } from './definition.ts'

export type { UserActor } from './definition.ts'

const MAX_KEY_LENGTH = 256

let reserved: readonly string[] | undefined

export type UserActorDeps = Required<Pick<NodeActorDeps, 'durableActors' | 'localActors'>>

export class InvalidActor extends Error {
  override readonly name = 'InvalidActor'
  readonly actor: UserActor

  constructor(actor: UserActor, problem: string) {
    super(`actor ${actor.kind}: ${problem}`)
    this.actor = actor
  }
}

const isDurable = (actor: UserActor): actor is DurableActor => 'durable' in actor

/** Goes by shape, because the definition may come from another copy of the library. */
export function isUserActor(value: unknown): value is UserActor {
  if (typeof value !== 'object' || value === null || !('kind' in value)) return false
  return 'durable' in value ? 'handlers' in value : 'ref' in value && 'create' in value
}

/** Returns the part of `NodeActorDeps` that runs these actors. Throws `InvalidActor`. */
export function userActorDeps(definitions: readonly UserActor[]): UserActorDeps {
  const actors = [...new Set(definitions)]
  reserved ??= builtInKinds()
  for (const [i, actor] of actors.entries()) {
    if (!isUserActor(actor)) {
      throw new TypeError(`actors[${i}] is not a result of defineDurableActor or defineActor`)
    }
    const problem =
      kindProblem(actor.kind, reserved, actors.slice(0, i)) ??
      (isDurable(actor) ? undefined : localProblem(actor))
    if (problem !== undefined) throw new InvalidActor(actor, problem)
  }
  return {
    durableActors: actors.filter(isDurable),
    localActors: actors.filter((actor): actor is LocalActor => !isDurable(actor)),
  }
}

function kindProblem(
  kind: string,
  reserved: readonly string[],
  earlier: readonly UserActor[],
): string | undefined {
  if (reserved.includes(kind)) return 'this kind is built in; choose another name'
  if (earlier.some((other) => other.kind === kind)) return 'this kind is defined twice; rename one'
  return checkKind(kind)
}

function localProblem(actor: LocalActor): string | undefined {
  const { placement, keys, onDemand, protocol } = actor
  if (placement !== 'key') return `placement ${placement} is only for built-in actors; remove it`
  const option = (['threads', 'escalate', 'restartWith'] as const).find(
    (name) => actor[name] !== undefined,
  )
  if (option !== undefined) return `${option} is only for built-in actors; remove it`
  if (keys.some((key) => typeof key !== 'string' || key.length > MAX_KEY_LENGTH)) {
    return `keys must be strings of at most ${MAX_KEY_LENGTH} characters`
  }
  const isPositive = (value: number): boolean => Number.isFinite(value) && value > 0
  if (onDemand && ![onDemand.maxInstances, onDemand.idleMs ?? 1].every(isPositive)) {
    return 'onDemand.maxInstances and onDemand.idleMs must be positive numbers'
  }
  for (const [name, definition] of Object.entries<LocalActor['protocol'][string]>(protocol ?? {})) {
    if (definition?.body === undefined) return `${name} must be a message(…) or a request(…)`
    if (definition.body.names.includes('kind')) return `${name} has a field named kind; rename it`
    if (definition.type === 'request' && definition.reply === undefined) {
      return `${name} has no reply schema; add { reply: field.nothing }`
    }
    if ((definition.lane ?? 'normal') !== 'normal') {
      return `the lane of ${name} is only for built-in actors; remove it`
    }
  }
  return undefined
}
