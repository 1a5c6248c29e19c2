/**
 * Finds what keeps an earlier release from loading a bundle. With such a deployment, a node that is rolled back
 * would run no actor at all.
 */

import type { DurableActor } from '../../actors/durable/definition.ts'
import { inferRole } from '../../core/durable/inferred-role.ts'

const ADDED_NAME = '(bytes|parseJson|strictJson|stringifyJson)'
/** Both as esbuild prints them. */
const NAMED_IMPORT = new RegExp(
  `^import \\{[^}]*?\\b(?<! as )${ADDED_NAME}\\b[^}]*\\} from "plasma-cluster/actors"`,
  'm',
)
const NAMESPACE_IMPORT = /^import \* as (\w+) from "plasma-cluster\/actors"/gm

export function additionInSource(source: string): string | undefined {
  const members = [...source.matchAll(NAMESPACE_IMPORT)].map(
    ([, namespace]) => new RegExp(`\\b${namespace}\\.${ADDED_NAME}\\b`),
  )
  const name = [NAMED_IMPORT, ...members].map((each) => each.exec(source)?.[1]).find(Boolean)
  return name && `the import of ${name}`
}

export function additionInKind(actor: DurableActor): string | undefined {
  const { kind, addedOption, handlers } = actor
  if (actor.role === 'workflow') return `the workflow ${kind}`
  if (addedOption !== undefined) return `the option ${addedOption} of ${kind}`
  const streaming = Object.values(handlers).find(({ effect }) => effect?.chunk !== undefined)
  return streaming?.effect && `the option chunk of ${streaming.effect.name}`
}

/**
 * The role in a deployment's manifest. All nodes must report the same text, so it is left out where a node of 0.3.0
 * loads the kind too, and the catalog infers the same.
 */
export const addedRole = (actor: DurableActor) =>
  actor.addedOption === 'role' || actor.role !== inferRole(actor) ? actor.role : undefined
