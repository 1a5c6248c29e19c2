/** What a request wants: one rule for each method, so that a method without one does not compile. */

import type { ResourceRef } from '../../../core/iam/types.ts'
import type { MethodDefinition, ServiceDefinition } from '../../../rpc/grpc/service.ts'

export interface Wanted {
  /** `service:resource:verb`. */
  readonly action: string
  readonly resource: ResourceRef
  /**
   * The owner of the resource is stored with it, so the gate only requires the permission in some scope. The handler
   * checks it against the owner, through the gate's `Authorizer`.
   */
  readonly inAnyScope?: true
}

/** All of it must be allowed; nothing: whoever proves who he is may. */
export type Rule<Request> = (request: Request) => readonly Wanted[]

/** Who asks need not be proven: this is where it is. */
export const ANYBODY: unique symbol = Symbol('anybody')

export type RulesOf<D extends ServiceDefinition> = {
  readonly [K in keyof D['methods']]: Rule<RequestOf<D['methods'][K]>> | typeof ANYBODY
}

type RequestOf<M extends MethodDefinition> = ReturnType<M['requestType']['decode']>

export type AnyRule = Rule<unknown> | typeof ANYBODY

/** By `service/method`. */
export const rulesFor = <D extends ServiceDefinition>(
  definition: D,
  rules: RulesOf<D>,
): readonly (readonly [string, AnyRule])[] =>
  Object.entries(definition.methods).map(([key, { name }]) => [
    `${definition.fullName}/${name}`,
    rules[key as keyof D['methods']] as AnyRule,
  ])

export const PROVEN: Rule<unknown> = () => []

/** The same right for whatever is asked, on the system itself. */
export const onSystem =
  (action: string): Rule<unknown> =>
  () => [{ action, resource: SYSTEM_ITSELF }]

export const SYSTEM_ITSELF: ResourceRef = { kind: 'system', id: 'cluster' }
