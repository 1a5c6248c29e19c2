/** What a thread needs of a durable kind if it does not run it. Deployed kinds reach such threads only as this, in JSON. */

import { indexesOf } from '../../actors/durable/code/index-entries.ts'
import { oldestVersionOf } from '../../actors/durable/code/state.ts'
import type { DurableActor } from '../../actors/durable/definition.ts'
import { describeKind } from '../../api/durable/http/openapi.ts'
import type { KindManifest } from '../../core/durable/deployments.ts'

export function manifestOf(actor: DurableActor): KindManifest {
  const { kind, role, version, iam, handlers, collections } = actor
  const queuedEffects = Object.values(handlers).flatMap(({ effect }) =>
    effect?.queue === undefined ? [] : { queue: effect.queue, effect: effect.name },
  )
  return {
    kind,
    role,
    version,
    oldestVersion: oldestVersionOf(actor),
    iam,
    handlers: Object.fromEntries(
      Object.entries(handlers).map(([name, { role }]) => [name, { role }]),
    ),
    collections: Object.fromEntries(Object.keys(collections).map((name) => [name, {}])),
    indexIds: actor.indexes && indexesOf(actor).ids,
    // The nodes compare their manifests, and those of an older release have no such field.
    queuedEffects: queuedEffects.length > 0 ? queuedEffects : undefined,
    get openApi() {
      return describeKind(actor)
    },
  }
}
