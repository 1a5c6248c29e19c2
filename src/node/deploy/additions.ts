/**
 * Finds what keeps an earlier release from loading a bundle. With such a deployment, a node that is rolled back
 * would run no actor at all. The functions without `latest` only repeat what a node of Plasma 0.3.0 reports.
 */

import type { DurableActor } from '../../actors/durable/definition.ts'

/** As esbuild prints it. */
const NAMESPACE_IMPORT = /^import \* as (\w+) from "plasma-cluster\/actors"/gm

export const additionInSource = (source: string): string | undefined =>
  findImport(source, '(bytes|parseJson|strictJson|stringifyJson)')

export const latestAdditionInSource = (source: string): string | undefined =>
  findImport(source, '(causesOf|checkIndexValue|declareEffect)')

function findImport(source: string, names: string): string | undefined {
  const named = new RegExp(
    `^import \\{[^}]*?\\b(?<! as )${names}\\b[^}]*\\} from "plasma-cluster/actors"`,
    'm',
  )
  const members = [...source.matchAll(NAMESPACE_IMPORT)].map(
    ([, namespace]) => new RegExp(`\\b${namespace}\\.${names}\\b`),
  )
  const name = [named, ...members].map((each) => each.exec(source)?.[1]).find(Boolean)
  return name && `the import of ${name}`
}

export function additionInKind(actor: DurableActor): string | undefined {
  const { kind, addedOption, handlers } = actor
  if ('isWorkflow' in actor) return `the workflow ${kind}`
  if (addedOption !== undefined) return `the option ${addedOption} of ${kind}`
  const streaming = Object.values(handlers).find(({ effect }) => effect?.chunk !== undefined)
  return streaming?.effect && `the option chunk of ${streaming.effect.name}`
}

export function latestAdditionInKind({ kind, role, latestOption }: DurableActor) {
  if (role !== undefined) return `the ${role} ${kind}, which is built with a later release`
  return latestOption && `the option ${latestOption} of ${kind}`
}
