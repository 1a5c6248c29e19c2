/**
 * The parts of a policy between protobuf and `core/iam`: principals, scopes, permissions, conditions. What cannot be
 * one throws a `WrongField` with the field's path.
 */

import { MAX_EXPIRY_MS } from '../../../core/flaredb/region/expiry.ts'
import type {
  Condition,
  Permission,
  PrincipalKind,
  PrincipalRef,
  Scope,
  Test,
} from '../../../core/iam/types.ts'
import type * as wire from '../../../rpc/proto/iam/v1/iam.ts'

export class WrongField extends Error {
  override readonly name = 'WrongField'
  /** Outermost first: `binding.principal.kind`. */
  readonly field: string

  constructor(field: string, text: string) {
    super(text)
    this.field = field
  }
}

/** The same error, seen from one field further out. */
export function inField<T>(field: string, read: () => T): T {
  try {
    return read()
  } catch (error) {
    throw seenFrom(field, error)
  }
}

export const eachIn = <T, U>(field: string, from: readonly T[], read: (it: T) => U): U[] =>
  from.map((it, at) => {
    try {
      return read(it)
    } catch (error) {
      throw seenFrom(`${field}[${at}]`, error)
    }
  })

function seenFrom(field: string, error: unknown): unknown {
  if (!(error instanceof WrongField)) return error
  return new WrongField(error.field === '' ? field : `${field}.${error.field}`, error.message)
}

/** Milliseconds since 1970. Later times would be rounded, or could not be shown as a date. */
export function timeOf(field: string, ms: bigint): number {
  if (ms <= MAX_EXPIRY_MS) return Number(ms)
  throw new WrongField(field, 'must be a time before the year 10000')
}

/** In the order of their numbers, from 1 on. */
const PRINCIPAL_KINDS: readonly PrincipalKind[] = ['user', 'service-account', 'group', 'federated']

export function principalOf(ref: wire.PrincipalRef | undefined): PrincipalRef {
  const kind = PRINCIPAL_KINDS[(ref?.kind ?? 0) - 1]
  if (kind === undefined) throw new WrongField('kind', 'is missing: say what the principal is')
  if (!ref?.id) throw new WrongField('id', 'is empty: name the principal')
  return { kind, id: ref.id }
}

export const wirePrincipal = ({ kind, id }: PrincipalRef): wire.PrincipalRef => ({
  kind: (PRINCIPAL_KINDS.indexOf(kind) + 1) as wire.PrincipalKind,
  id,
})

export function scopeOf(scope: wire.Scope | undefined): Scope {
  const { org = '', project = '', resource } = scope ?? {}
  if (project !== '' && org === '')
    throw new WrongField('org', 'is empty: name that of the project')
  return {
    ...(org !== '' && { org }),
    ...(project !== '' && { project }),
    ...(resource && { resource: { kind: resource.kind, id: resource.id } }),
  }
}

export const wireScope = ({ org = '', project = '', resource }: Scope): wire.Scope => ({
  org,
  project,
  resource: resource && { ...resource },
})

export function permissionOf({ actions, resources, condition }: wire.Permission): Permission {
  return {
    actions: [...actions],
    resources: resources.length === 0 ? ['*'] : [...resources],
    ...(condition && { condition: inField('condition', () => conditionOf(condition)) }),
  }
}

export const wirePermission = ({ actions, resources, condition }: Permission): wire.Permission => ({
  actions: [...actions],
  resources: [...resources],
  condition: condition && wireCondition(condition),
})

export function conditionOf({ node }: wire.Condition): Condition {
  switch (node?.$case) {
    case 'all':
      return { all: eachIn('all', node.value.conditions, conditionOf) }
    case 'any':
      return { any: eachIn('any', node.value.conditions, conditionOf) }
    case 'not':
      return { not: inField('not', () => conditionOf(node.value)) }
    case 'test':
      return inField('test', () => testOf(node.value))
    case undefined:
      throw new WrongField('', 'is empty: give all, any, not or a test')
  }
}

export function wireCondition(condition: Condition): wire.Condition {
  if ('all' in condition) {
    return { node: { $case: 'all', value: { conditions: condition.all.map(wireCondition) } } }
  }
  if ('any' in condition) {
    return { node: { $case: 'any', value: { conditions: condition.any.map(wireCondition) } } }
  }
  if ('not' in condition) return { node: { $case: 'not', value: wireCondition(condition.not) } }
  return { node: { $case: 'test', value: wireTest(condition) } }
}

function testOf({ key, is, texts, number, flag, minutes }: wire.Test): Test {
  switch (is) {
    case 'string-equals':
    case 'string-in':
    case 'string-like':
    case 'ip-in':
      return { key, is, of: [...texts] }
    case 'number-equals':
    case 'number-below':
    case 'number-above':
    case 'date-before':
    case 'date-after':
      return { key, is, of: number }
    case 'bool':
    case 'exists':
      return { key, is, of: flag }
    case 'time-of-day':
      if (key !== 'request.time') throw new WrongField('key', 'must be request.time')
      if (minutes === undefined) throw new WrongField('minutes', 'is missing')
      return { key, is, of: { ...minutes } }
    default:
      throw new WrongField('is', `there is no test ${JSON.stringify(is)}`)
  }
}

const NO_TEST = { texts: [], number: 0, flag: false, minutes: undefined }

function wireTest({ key, is, of }: Test): wire.Test {
  const blank = { ...NO_TEST, key, is }
  if (typeof of === 'number') return { ...blank, number: of }
  if (typeof of === 'boolean') return { ...blank, flag: of }
  return 'from' in of ? { ...blank, minutes: { ...of } } : { ...blank, texts: [...of] }
}
