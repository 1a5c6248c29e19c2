/**
 * The authorization engines to compare. Requests are translated to each engine's format before
 * timing starts.
 */

import { preparsePolicySet, statefulIsAuthorized } from '@cedar-policy/cedar-wasm/nodejs'
import { newEnforcer, newModel } from 'casbin'
import { decide } from '../../src/core/iam/decide.ts'
import { Snapshot } from '../../src/core/iam/snapshot.ts'
import type { AuthorizationRequest, Policy, PrincipalRef, Scope } from '../../src/core/iam/types.ts'
import { CedarPolicy } from './cedar-policy.ts'

/** Returns whether the request at this index is allowed. */
export type Engine = (question: number) => boolean
type Start = (policy: Policy, requests: readonly AuthorizationRequest[]) => Engine | Promise<Engine>

export const ENGINES = { plasma, cedar, casbin } satisfies Record<string, Start>
export type EngineName = keyof typeof ENGINES

function plasma(policy: Policy, requests: readonly AuthorizationRequest[]): Engine {
  const snapshot = new Snapshot(policy)
  return (i) => decide(snapshot, requests[i] as AuthorizationRequest).allowed
}

function cedar(policy: Policy, requests: readonly AuthorizationRequest[]): Engine {
  const preparsedPolicySetId = 'bench'
  const translated = new CedarPolicy(policy)
  const read = preparsePolicySet(preparsedPolicySetId, { staticPolicies: translated.texts })
  if (read.type === 'failure') throw new Error(JSON.stringify(read.errors))
  const calls = requests.map((request) => ({
    ...translated.request(request),
    preparsedPolicySetId,
  }))
  return (i) => {
    const result = statefulIsAuthorized(calls[i] as (typeof calls)[number])
    if (result.type === 'failure') throw new Error(JSON.stringify(result.errors))
    return result.response.decision === 'allow'
  }
}

const CASBIN_MODEL = `
[request_definition]
r = sub, obj, act, env, ip
[policy_definition]
p = sub, obj, act, eft, when
[role_definition]
g = _, _
[policy_effect]
e = some(where (p.eft == allow)) && !some(where (p.eft == deny))
[matchers]
m = keyMatch(r.obj, p.obj) && keyMatch(r.act, p.act) && g(r.sub, p.sub) && \
(p.when == "always" || ((r.env == "prod" || r.env == "test") && ipMatch(r.ip, "10.0.0.0/8")))
`

/** Creates one rule per action of each binding's role. Scopes become path prefixes. */
async function casbin(policy: Policy, requests: readonly AuthorizationRequest[]): Promise<Engine> {
  const enforcer = await newEnforcer(newModel(CASBIN_MODEL))
  const rules = policy.bindings.flatMap(({ principal, role, scope, effect, condition }) =>
    policy.roles
      .filter(({ name }) => name === role)
      .flatMap(({ permissions }) => permissions)
      .flatMap(({ actions, resources }) =>
        actions.map((action) => [
          nameOf(principal),
          pathOf(scope, resources[0] as string),
          action,
          effect,
          condition === undefined ? 'always' : 'guarded',
        ]),
      ),
  )
  await enforcer.addPolicies(rules)
  await enforcer.addGroupingPolicies(
    policy.groups.flatMap(({ id, members }) =>
      members.map((member) => [nameOf(member), nameOf({ kind: 'group', id })]),
    ),
  )
  const calls = requests.map(({ principal, action, resource, context }) => [
    nameOf(principal),
    `/${resource.org}/${resource.project}/${resource.kind}/${resource.id}`,
    action,
    resource.labels?.env,
    context.sourceIp,
  ])
  return (i) => enforcer.enforceSync(...(calls[i] as unknown[]))
}

const nameOf = ({ kind, id }: PrincipalRef): string => `${kind}/${id}`

/**
 * Assumes the generated tenant policy: every binding is within an org, and each role has one
 * resource pattern.
 */
function pathOf({ org, project, resource }: Scope, pattern: string): string {
  if (resource !== undefined) return `/${org}/${project}/${resource.kind}/${resource.id}`
  return project === undefined ? `/${org}/*` : `/${org}/${project}/${pattern}`
}
