/** Recognizes and checks the definitions that users pass to a node or to the simulator. */

import { isRuntimeActor } from '../../actors/runtime-actors/definition.ts'
import { checkKind } from '../../base/ids.ts'
import type { DurableActor } from '../actors/definition.ts'

/**
 * The kinds of Plasma's own actors. A test compares this list with their definitions, which a
 * user's test need not load.
 */
export const BUILT_IN_KINDS: readonly string[] = [
  'audit',
  'clock',
  'deployer',
  'durable-host',
  'external',
  'failure-detector',
  'lease-expirer',
  'membership',
  'node-diagnostics',
  'node-health-monitor',
  'placement-driver',
  'plasma-job-gate',
  'queue-matcher',
  'raft-group',
  'region',
  'region-supervisor',
  'snapshot-limiter',
  'store',
  'timestamp-oracle',
  'watch-client',
  'watch-hub',
  'watch-server',
]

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

/**
 * Returns the durable actors among the values that files export, each once. Throws `InvalidActor`.
 */
export function durableActorsOf(exported: readonly unknown[]): DurableActor[] {
  const runtimeActor = exported.find(isRuntimeActor)
  if (runtimeActor !== undefined) {
    throw new InvalidActor(
      runtimeActor,
      'a runtime actor cannot run in a Plasma cluster; run it with startNode, or use defineDurableActor',
    )
  }
  const actors = [...new Set(exported.filter(isDurableActor))]
  for (const [i, actor] of actors.entries()) {
    const problem = kindProblem(actor.kind, actors.slice(0, i))
    if (problem !== undefined) throw new InvalidActor(actor, problem)
  }
  return actors
}

function kindProblem(kind: string, earlier: readonly DurableActor[]): string | undefined {
  if (BUILT_IN_KINDS.includes(kind)) return 'this kind is built in; choose another name'
  if (earlier.some((other) => other.kind === kind)) return 'this kind is defined twice; rename one'
  return checkKind(kind)
}
