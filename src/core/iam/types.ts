/**
 * The data model of authorization: principals, resources, requests, policies and decisions.
 * docs/reference/iam.md defines their meaning, and `decide.ts` the evaluation order.
 */

export const PRINCIPAL_KINDS = ['user', 'service-account', 'group', 'federated'] as const
export type PrincipalKind = (typeof PRINCIPAL_KINDS)[number]

/** IDs are never reused. */
export interface PrincipalRef {
  readonly kind: PrincipalKind
  readonly id: string
}

/** A node of the resource hierarchy. The empty scope is the system. `project` requires `org`. */
export interface Scope {
  readonly org?: string
  readonly project?: string
  readonly resource?: { readonly kind: string; readonly id: string }
}

export type Scalar = string | number | boolean

/** The target of a request. `org` and `project` must come from whatever stores the resource. */
export interface ResourceRef {
  readonly kind: string
  readonly id: string
  /** Makes this the key range from `id` up to but excluding `end`. Empty means unbounded. */
  readonly end?: string
  readonly org?: string
  readonly project?: string
  readonly owner?: string
  readonly labels?: Readonly<Record<string, string>>
  readonly attributes?: Readonly<Record<string, Scalar>>
}

export interface RequestContext {
  readonly nowMs: number
  readonly sourceIp?: string
  readonly attributes?: Readonly<Record<string, Scalar>>
}

/** The question that IAM decides: whether a principal may perform an action on a resource. */
export interface AuthorizationRequest {
  readonly principal: PrincipalRef
  /** `service:resource:verb`. */
  readonly action: string
  readonly resource: ResourceRef
  readonly context: RequestContext
  /** For a range that no single project owns: lazily computes the subranges that projects own. */
  readonly subranges?: () => readonly ResourceRef[]
  /** The scope of the caller's token. If absent, only the principal's permissions apply. */
  readonly ceiling?: readonly Permission[]
}

/** Matches a request if an action pattern and a resource pattern match and the condition holds. */
export interface Permission {
  /** For example `compute:instances:*`. */
  readonly actions: readonly string[]
  /** `kind/id`, `kind/prefix*`, `kind/*` or `*`. */
  readonly resources: readonly string[]
  readonly condition?: Condition
}

export interface Role {
  readonly name: string
  readonly permissions: readonly Permission[]
}

export type Effect = 'allow' | 'deny'

/** The owner of a deny binding, guardrail or account suspension. Only the server sets it. */
export interface Ownership {
  /** The level of the administrator who wrote it, if that is above the record's own scope. */
  readonly imposedBy?: 'system' | 'org'
}

export interface Binding extends Ownership {
  readonly id: string
  readonly principal: PrincipalRef
  readonly role: string
  readonly scope: Scope
  readonly effect: Effect
  readonly condition?: Condition
  /** Unix time in milliseconds. */
  readonly expiresAt?: number
  /** Set only by bootstrap and `iam recover`. The binding outranks every restriction and can grant beyond its expiry. */
  readonly breakGlass?: true
}

export interface Group {
  readonly id: string
  readonly members: readonly PrincipalRef[]
}

/**
 * Limits all bindings in a scope. `deny` forbids what matches; `ceiling` forbids everything else.
 */
export interface Guardrail extends Ownership {
  readonly id: string
  readonly scope: Scope
  readonly kind: 'deny' | 'ceiling'
  readonly permissions: readonly Permission[]
}

/** All records at one revision. */
export interface Policy {
  readonly revision: number
  readonly roles: readonly Role[]
  readonly groups: readonly Group[]
  readonly bindings: readonly Binding[]
  readonly guardrails: readonly Guardrail[]
}

/** Evaluated with three-valued logic; see `condition.ts`. */
export type Condition =
  | { readonly all: readonly Condition[] }
  | { readonly any: readonly Condition[] }
  | { readonly not: Condition }
  | ConditionTest

/**
 * Compares a value of the request with the operand `of`, using the operator `is`. `key` names the
 * value, such as `principal.id`, `resource.label.env` or `request.ip`.
 */
export type ConditionTest =
  | {
      readonly key: string
      readonly is: 'string-equals' | 'string-in'
      readonly of: readonly string[]
    }
  /** `*` matches any text and `?` one character. */
  | { readonly key: string; readonly is: 'string-like'; readonly of: readonly string[] }
  | {
      readonly key: string
      readonly is: 'number-equals' | 'number-below' | 'number-above'
      readonly of: number
    }
  /** Unix time in milliseconds. */
  | { readonly key: string; readonly is: 'date-before' | 'date-after'; readonly of: number }
  /** `10.0.0.0/8`, `fd00::/8`, or one address. */
  | { readonly key: string; readonly is: 'ip-in'; readonly of: readonly string[] }
  | { readonly key: string; readonly is: 'bool'; readonly of: boolean }
  | { readonly key: string; readonly is: 'exists'; readonly of: boolean }
  /**
   * Minutes since midnight, in a zone `east` minutes ahead of UTC. The interval may wrap around.
   */
  | {
      readonly key: 'request.time'
      readonly is: 'time-of-day'
      readonly of: { readonly from: number; readonly to: number; readonly east: number }
    }

export type DecisionReason =
  | 'allowed'
  | 'guardrail'
  | 'denied'
  | 'token-ceiling'
  | 'no-permission'
  /** The request's action or resource is syntactically invalid. */
  | 'malformed'
  /** The rules that apply to the request take too long to evaluate. */
  | 'too-costly'

/** Decisions are cached per rule and revision, so evaluation does not allocate. */
export interface Decision {
  readonly allowed: boolean
  readonly reason: DecisionReason
  /** The ID of the deciding binding or guardrail. */
  readonly rule: string | undefined
  readonly role: string | undefined
  /** The policy revision. */
  readonly revision: number
}
