/**
 * Builds the *manifest* of a kind: a description of its handlers, collections, indexes and effects that contains no
 * code. The threads that do not run users' code know a deployed kind only by its manifest, which they get as JSON.
 */

import { indexesOf } from '../../actors/durable/code/index-entries.ts'
import { oldestVersionOf } from '../../actors/durable/code/state.ts'
import type { DurableActor } from '../../actors/durable/definition.ts'
import { describeEffects, describeKind } from '../../api/durable/http/openapi.ts'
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
    queuedEffects,
    details: {
      effects: Object.fromEntries(
        Object.entries(handlers).flatMap(([name, { effect }]) =>
          effect ? [[name, effect.name]] : [],
        ),
      ),
      timeIndexes: actor.timeIndexes ?? [],
      omit: (typeof actor.history === 'object' && actor.history.omit) || [],
    },
    get openApi() {
      return describeKind(actor)
    },
    get effectSchemas() {
      return queuedEffects.length > 0 ? describeEffects(actor) : undefined
    },
  }
}

/**
 * Returns two fields that a node of Plasma 0.4.0 adds to each kind of a deployment. Nothing reads them, but when such a node
 * coordinates a deployment, it requires the same manifest text from every node. Remove them when `VERSIONS.min` is 24.
 *
 * If no definition gives a field a value, 0.4.0 also searches the bundle's text for certain imports. This function does
 * not, so in a mixed cluster only an upgraded node can coordinate the deployment of a bundle in which 0.4.0 finds one.
 */
export function additionsOf(actors: readonly DurableActor[]) {
  const additions = actors.map(({ kind, addedOption, handlers }) => {
    if (addedOption !== undefined) return `the option ${addedOption} of ${kind}`
    const streaming = Object.values(handlers).find(({ effect }) => effect?.chunk !== undefined)
    return streaming?.effect && `the option chunk of ${streaming.effect.name}`
  })
  const latest = actors.map(({ kind, role, latestOption }) => {
    if (role !== undefined) return `the ${role} ${kind}, which is built with a later release`
    return latestOption && `the option ${latestOption} of ${kind}`
  })
  return { addition: additions.find(Boolean), latestAddition: latest.find(Boolean) }
}

/** Returns the manifests as Plasma 0.4.0 would write them, since a deployment needs the same text from every node. */
export const withoutEffectSchemas = (manifests: string): string =>
  JSON.stringify(JSON.parse(manifests).map(({ effectSchemas: _, ...rest }: KindManifest) => rest))
