/**
 * IAM's own services. A record is wanted where it lives, which its id says: `iam:role:update` on `role/acme/operator`, in org
 * acme. Questions about decisions are for everybody; what about others, their service looks at itself.
 */

import { homeOf } from '../../../core/iam/policy/records.ts'
import type { ResourceRef } from '../../../core/iam/types.ts'
import {
  IamAdminDefinition,
  IamAuthzDefinition,
  type Operation,
} from '../../../rpc/proto/iam/v1/iam.ts'
import { PROVEN, rulesFor, type Wanted } from './rule.ts'

/** An org and a project lie in themselves: who administers one may see and change it. */
function resourceOf(kind: string, id: string): ResourceRef {
  const inside = kind === 'org' || kind === 'project' ? homeOf(`${id}/it`) : homeOf(id)
  return { kind, id: id || 'new', ...inside }
}

const KINDS: Readonly<Record<string, string>> = { serviceAccount: 'service-account' }

export function wantedBy({ does }: Operation): readonly Wanted[] {
  if (does === undefined) return []
  if (does.$case === 'delete') {
    const { kind, id } = does.value
    return [{ action: `iam:${kind}:delete`, resource: resourceOf(kind, id) }]
  }
  const { of } = does.value
  if (of === undefined) return []
  const kind = KINDS[of.$case] ?? of.$case
  const { id } = of.value
  // A binding without an id gets one from its scope.
  const scope = id === '' && of.$case === 'binding' ? of.value.scope : undefined
  const place = [scope?.org, scope?.project].filter(Boolean).join('/')
  const where = place === '' ? id : `${place}/new`
  return [{ action: `iam:${kind}:${does.$case}`, resource: resourceOf(kind, where) }]
}

export const IAM_RULES = [
  ...rulesFor(IamAuthzDefinition, {
    authorize: PROVEN,
    batchAuthorize: PROVEN,
    explain: PROVEN,
    whoCan: PROVEN,
    whatCan: PROVEN,
    simulate: PROVEN,
    watchPolicy: PROVEN,
  }),
  ...rulesFor(IamAdminDefinition, {
    get: ({ kind, id }) => [{ action: `iam:${kind}:get`, resource: resourceOf(kind, id) }],
    list: ({ kind, within }) => {
      // No record can be named `*`, so only a permission for the whole listed scope matches.
      const id = within === '' ? '*' : `${within}/*`
      return [{ action: `iam:${kind}:list`, resource: { kind, id, ...homeOf(id) } }]
    },
    change: ({ operations }) => operations.flatMap(wantedBy),
  }),
]
