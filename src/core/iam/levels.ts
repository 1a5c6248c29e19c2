/**
 * Administrative levels: 0 is the system, 1 an org, 2 a project. A restriction belongs to the level of the
 * administrator who wrote it, which can be above the scope that it applies to.
 */

import { depthOf, grantsAbove } from './rights.ts'
import type { Snapshot } from './snapshot.ts'
import type { Asked, Binding, Guardrail, Imposed, Scope } from './types.ts'

/** A deny binding or a guardrail. */
export type Restriction = Binding | Guardrail

const BREAK_GLASS = -1
const OWNERS = ['system', 'org'] as const

export const levelOf = ({ org, project }: Scope): number =>
  Number(org !== undefined) + Number(project !== undefined)

export const grantLevel = ({ scope, breakGlass }: Binding): number =>
  breakGlass ? BREAK_GLASS : levelOf(scope)

export const ownerLevel = ({ scope, imposedBy }: Imposed & { readonly scope: Scope }): number =>
  imposedBy === undefined ? levelOf(scope) : OWNERS.indexOf(imposedBy)

/** What to store in a restriction at `scope` that an administrator of `level` writes. */
export function imposedAt(level: number, scope: Scope): Imposed {
  const owner = Math.max(0, level)
  return owner < levelOf(scope) ? { imposedBy: OWNERS[owner] as 'system' | 'org' } : {}
}

/** The highest level (lowest number) among the bindings that allow a request; `Infinity` if none does. */
export function allowingLevel(snapshot: Snapshot, asked: Asked): number {
  return grantsAbove(snapshot.rightsOf(asked.principal).allows, asked.resource)
    .filter((grant) => grant.fits(asked))
    .reduce((level, { binding }) => Math.min(level, grantLevel(binding)), Number.POSITIVE_INFINITY)
}

/** Only IAM's own actions are ever exempt from a restriction. */
export const isIamAction = (action: string): boolean => action.startsWith('iam:')

/**
 * Whether a restriction is skipped for an IAM action that a binding of `level` allows. A lower level cannot lock out a
 * higher one, and a guardrail placed on a lower scope cannot stop its own level from editing guardrails.
 */
export function isExempt(restriction: Restriction, action: string, level: number): boolean {
  const owner = ownerLevel(restriction)
  if (level !== owner) return level < owner
  const isBelow = level < depthOf(restriction.scope)
  return 'kind' in restriction && isBelow && action.startsWith('iam:guardrail:')
}
