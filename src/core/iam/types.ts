/**
 * The vocabulary of authorization: who asks, what for, and the records that decide. Plain data. What a policy means
 * stands in docs/iam.md; the order of its rules in `decide.ts`.
 */

export type PrincipalKind = 'user' | 'service-account' | 'group' | 'federated'

/** Ids are never used again: a deleted principal's bindings belong to nobody. */
export interface PrincipalRef {
  readonly kind: PrincipalKind
  readonly id: string
}

/** Where something lies: nothing named is the system; a project is never named without its org. */
export interface Scope {
  readonly org?: string
  readonly project?: string
  readonly resource?: { readonly kind: string; readonly id: string }
}

export type Scalar = string | number | boolean

/** What is asked for. Its org and project are those of the stored thing, never what a caller says of it. */
export interface ResourceRef {
  readonly kind: string
  readonly id: string
  /** Of a range of keys: `id` is its first, this the first behind it; empty: without end. */
  readonly end?: string
  readonly org?: string
  readonly project?: string
  readonly owner?: string
  readonly labels?: Readonly<Record<string, string>>
  readonly attributes?: Readonly<Record<string, Scalar>>
}

/** What is known of a request; each value from who can know it. Absent: nobody does. */
export interface RequestContext {
  readonly nowMs: number
  readonly sourceIp?: string
  readonly attributes?: Readonly<Record<string, Scalar>>
}

export interface Asked {
  readonly principal: PrincipalRef
  /** `service:resource:verb`. */
  readonly action: string
  readonly resource: ResourceRef
  readonly context: RequestContext
  /** Of a range that no project has all of: what each has of it. Called only if something there could forbid it. */
  readonly parts?: () => readonly ResourceRef[]
  /** What the caller's token was narrowed to; undefined: nothing but the principal's own rights bounds it. */
  readonly ceiling?: readonly Permission[]
}

/** A pattern each of actions and of resources; both must fit, and the condition hold. */
export interface Permission {
  /** `compute:instances:*`; a star stands for one part, a last one for the rest. */
  readonly actions: readonly string[]
  /** `kind/id`, `kind/beginning*`, `kind/*` or `*`. */
  readonly resources: readonly string[]
  readonly condition?: Condition
}

export interface Role {
  readonly name: string
  readonly permissions: readonly Permission[]
}

export type Effect = 'allow' | 'deny'

/** Of a deny binding, a guardrail or a disabled account. The server sets it and ignores it in requests. */
export interface Imposed {
  /** The level of the administrator who wrote it, if that is above the record's own scope. */
  readonly imposedBy?: 'system' | 'org'
}

export interface Binding extends Imposed {
  readonly id: string
  readonly principal: PrincipalRef
  readonly role: string
  readonly scope: Scope
  readonly effect: Effect
  readonly condition?: Condition
  /** Milliseconds since 1970; from then on it is none. */
  readonly expiresAt?: number
  /** Set only by bootstrap and `iam recover`. The binding outranks every restriction and can grant beyond its expiry. */
  readonly breakGlass?: true
}

export interface Group {
  readonly id: string
  readonly members: readonly PrincipalRef[]
}

/** What nobody below a scope may do, whatever is bound there: `deny` forbids what fits, `ceiling` all else. */
export interface Guardrail extends Imposed {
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

/** A tree that always ends in an answer. A key that is not known makes its test unknown: see `condition.ts`. */
export type Condition =
  | { readonly all: readonly Condition[] }
  | { readonly any: readonly Condition[] }
  | { readonly not: Condition }
  | Test

/** `key` names a value of the request: `principal.id`, `resource.label.env`, `request.ip`, … */
export type Test =
  | {
      readonly key: string
      readonly is: 'string-equals' | 'string-in'
      readonly of: readonly string[]
    }
  /** `*` stands for any text, `?` for one character. */
  | { readonly key: string; readonly is: 'string-like'; readonly of: readonly string[] }
  | {
      readonly key: string
      readonly is: 'number-equals' | 'number-below' | 'number-above'
      readonly of: number
    }
  /** Milliseconds since 1970. */
  | { readonly key: string; readonly is: 'date-before' | 'date-after'; readonly of: number }
  /** `10.0.0.0/8`, `fd00::/8`, or one address. */
  | { readonly key: string; readonly is: 'ip-in'; readonly of: readonly string[] }
  | { readonly key: string; readonly is: 'bool'; readonly of: boolean }
  | { readonly key: string; readonly is: 'exists'; readonly of: boolean }
  /** Minutes of a day, in a zone so many minutes east of Greenwich; the end may lie before the beginning. */
  | {
      readonly key: 'request.time'
      readonly is: 'time-of-day'
      readonly of: { readonly from: number; readonly to: number; readonly east: number }
    }

export type Reason =
  | 'allowed'
  | 'guardrail'
  | 'denied'
  | 'token-ceiling'
  | 'no-permission'
  /** The question itself is no question: an action or a resource that cannot be. */
  | 'malformed'

/** One object for each rule that can decide: a decision makes none. */
export interface Decision {
  readonly allowed: boolean
  readonly reason: Reason
  /** Of the rule that decided: a binding, or a guardrail. */
  readonly rule: string | undefined
  readonly role: string | undefined
  /** Of the policy it was made by. */
  readonly revision: number
}
