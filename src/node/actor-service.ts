/** Wires up the service through which clients reach users' actors. */

import type { UserActorDeps } from '../actors/user/definitions.ts'
import { DurableRouter } from '../api/durable/router.ts'
import type { ActorServiceDeps } from '../api/durable/service.ts'
import { LocalActorRouter } from '../api/local-actors/router.ts'
import type { NodeName } from '../base/ids.ts'
import type { Roster } from '../core/membership/roster.ts'
import type { ExternalCaller } from '../runtime/index.ts'

export interface ActorServiceOptions extends UserActorDeps {
  readonly node: NodeName
  readonly timeoutMs: number
  readonly hasFlare: boolean
  readonly secrets: readonly string[]
  roster(): Roster | undefined
}

export function actorServiceDeps(
  external: ExternalCaller,
  options: ActorServiceOptions,
): ActorServiceDeps {
  const { node, timeoutMs, durableActors, localActors, secrets, roster } = options
  const describe = (kind: string, durable: boolean, handlers: object) => ({
    kind,
    durable,
    handlers: Object.keys(handlers),
  })
  return {
    durable: options.hasFlare
      ? DurableRouter.create(external, { node, timeoutMs, kinds: durableActors })
      : undefined,
    local: new LocalActorRouter(external, { node, timeoutMs, actors: localActors }),
    kinds: [
      ...durableActors.map(({ kind, handlers, iam }) => ({
        ...describe(kind, true, iam?.actions ?? handlers),
        iam,
      })),
      ...localActors.map(({ kind, protocol }) => describe(kind, false, protocol)),
    ],
    secrets,
    isMember: (name) =>
      name === node || !!roster()?.members.some((each) => name !== '' && each.name === name),
  }
}
