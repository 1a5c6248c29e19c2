/** Recognizes and checks the definitions that users pass to a node or to the simulator. */

import { checkKind, NODE_LOCAL_REMOVED } from '../../core/durable/keys.ts'
import type { DurableActor } from '../durable/definition.ts'
import { builtInKinds } from '../tree.ts'

let reserved: readonly string[] | undefined

export class InvalidActor extends Error {
  override readonly name = 'InvalidActor'
  readonly actor: { readonly kind: string }

  constructor(actor: InvalidActor['actor'], problem: string) {
    super(`actor ${actor.kind}: ${problem}`)
    this.actor = actor
  }
}

/** Goes by shape, because a definition may come from another copy of the library. */
const hasKeys = (value: unknown, ...keys: string[]): boolean =>
  typeof value === 'object' && value !== null && keys.every((key) => key in value)

export const isDurableActor = (value: unknown): value is DurableActor =>
  hasKeys(value, 'kind', 'durable', 'handlers')

/** A result of `defineActor` in version 0.2 of the library. */
const isNodeLocal = (value: unknown): value is InvalidActor['actor'] =>
  hasKeys(value, 'kind', 'ref', 'create')

/** Returns the durable actors among the values that files export, each once. Throws `InvalidActor`. */
export function durableActorsOf(exported: readonly unknown[]): DurableActor[] {
  const nodeLocal = exported.find(isNodeLocal)
  if (nodeLocal !== undefined) throw new InvalidActor(nodeLocal, NODE_LOCAL_REMOVED)
  const actors = [...new Set(exported.filter(isDurableActor))]
  for (const [i, actor] of actors.entries()) {
    const problem = kindProblem(actor.kind, actors.slice(0, i))
    if (problem !== undefined) throw new InvalidActor(actor, problem)
  }
  return actors
}

function kindProblem(kind: string, earlier: readonly DurableActor[]): string | undefined {
  reserved ??= builtInKinds()
  if (reserved.includes(kind)) return 'this kind is built in; choose another name'
  if (earlier.some((other) => other.kind === kind)) return 'this kind is defined twice; rename one'
  return checkKind(kind)
}
