/**
 * Records of a policy in protobuf, which is how clients see them and how the ledger keeps them: at
 * `iam/<kind>/<id>`, the bytes of a `Record`.
 */

import { FOLLOWED } from '../../../actors/iam/rows.ts'
import type { Bytes } from '../../../base/bytes.ts'
import {
  type AccountRecord,
  isRecordKind,
  type PolicyRecord,
  type RecordKind,
} from '../../../core/iam/policy/records.ts'
import type { Imposed } from '../../../core/iam/types.ts'
import * as wire from '../../../rpc/proto/iam/v1/iam.ts'
import {
  conditionOf,
  eachIn,
  inField,
  permissionOf,
  principalOf,
  scopeOf,
  timeOf,
  WrongField,
  wireCondition,
  wirePermission,
  wirePrincipal,
  wireScope,
} from './shapes.ts'

export const recordKey = (kind: RecordKind, id: string): string => `${FOLLOWED.from}${kind}/${id}`

export const recordBytes = (record: PolicyRecord): Bytes =>
  wire.Record.encode(wireRecord(record, 0)).finish()

/** Undefined: the row is not of a policy. */
export function recordIn(key: string, value: Bytes): PolicyRecord | undefined {
  return namedIn(key) === undefined ? undefined : policyRecordOf(wire.Record.decode(value))
}

export function namedIn(key: string): { readonly of: RecordKind; readonly id: string } | undefined {
  const slash = key.indexOf('/', FOLLOWED.from.length)
  const of = key.slice(FOLLOWED.from.length, Math.max(0, slash))
  return isRecordKind(of) ? { of, id: key.slice(slash + 1) } : undefined
}

/** Throws `WrongField`. What the fields mean together is for others to check. */
export function policyRecordOf({ of: given }: wire.Record): PolicyRecord {
  if (given === undefined) throw new WrongField('of', 'is empty: give a record')
  return inField(given.$case, () => read(given))
}

type Given = NonNullable<wire.Record['of']>

function read(given: Given): PolicyRecord {
  switch (given.$case) {
    case 'org':
      return { of: 'org', record: given.value }
    case 'project':
      return { of: 'project', record: given.value }
    case 'user':
      return { of: 'user', record: accountOf(given.value) }
    case 'serviceAccount':
      return { of: 'service-account', record: accountOf(given.value) }
    case 'group': {
      const members = eachIn('members', given.value.members, principalOf)
      return { of: 'group', record: { ...given.value, members } }
    }
    case 'role': {
      const { id, title } = given.value
      const permissions = eachIn('permissions', given.value.permissions, permissionOf)
      return { of: 'role', record: { id, title, permissions } }
    }
    case 'binding':
      return { of: 'binding', record: bindingOf(given.value) }
    case 'guardrail': {
      const { id, ceiling, permissions } = given.value
      const record = {
        id,
        scope: inField('scope', () => scopeOf(given.value.scope)),
        kind: ceiling ? 'ceiling' : 'deny',
        permissions: eachIn('permissions', permissions, permissionOf),
        ...imposedOf(given.value),
      } as const
      return { of: 'guardrail', record }
    }
  }
}

const imposedOf = ({ imposedBy }: { readonly imposedBy?: string | undefined }): Imposed =>
  imposedBy === 'system' || imposedBy === 'org' ? { imposedBy } : {}

function accountOf(given: wire.User): AccountRecord {
  const { id, title, disabled, deleted } = given
  return { id, title, disabled, deleted, ...imposedOf(given) }
}

function bindingOf(given: wire.Binding) {
  const { id, role, effect, condition, expiresAtMs } = given
  return {
    id,
    principal: inField('principal', () => principalOf(given.principal)),
    role,
    scope: inField('scope', () => scopeOf(given.scope)),
    effect: effectOf(effect),
    ...(condition && { condition: inField('condition', () => conditionOf(condition)) }),
    ...(expiresAtMs > 0n && { expiresAt: timeOf('expires_at_ms', expiresAtMs) }),
    ...imposedOf(given),
    ...(given.breakGlass && { breakGlass: true as const }),
  } as const
}

function effectOf(effect: number): 'allow' | 'deny' {
  if (effect === wire.Effect.DENY) return 'deny'
  if (effect === wire.Effect.ALLOW || effect === wire.Effect.EFFECT_UNSPECIFIED) return 'allow'
  throw new WrongField('effect', `is ${effect}; use ALLOW or DENY`)
}

export function wireRecord(given: PolicyRecord, revision: number, builtIn = false): wire.Record {
  return { revision: BigInt(revision), of: written(given, builtIn) }
}

function written(given: PolicyRecord, builtIn: boolean): Given {
  switch (given.of) {
    case 'org':
      return { $case: 'org', value: given.record }
    case 'project':
      return { $case: 'project', value: given.record }
    case 'user':
      return { $case: 'user', value: given.record }
    case 'service-account':
      return { $case: 'serviceAccount', value: given.record }
    case 'group': {
      const members = given.record.members.map(wirePrincipal)
      return { $case: 'group', value: { ...given.record, members } }
    }
    case 'role': {
      const permissions = given.record.permissions.map(wirePermission)
      return { $case: 'role', value: { ...given.record, permissions, builtIn } }
    }
    case 'binding': {
      const { principal, scope, effect, condition, expiresAt = 0, ...plain } = given.record
      const value = {
        ...plain,
        principal: wirePrincipal(principal),
        scope: wireScope(scope),
        effect: effect === 'deny' ? wire.Effect.DENY : wire.Effect.ALLOW,
        condition: condition && wireCondition(condition),
        expiresAtMs: BigInt(expiresAt),
      }
      return { $case: 'binding', value }
    }
    case 'guardrail': {
      const { scope, kind, permissions, ...plain } = given.record
      const value = {
        ...plain,
        scope: wireScope(scope),
        ceiling: kind === 'ceiling',
        permissions: permissions.map(wirePermission),
      }
      return { $case: 'guardrail', value }
    }
  }
}
