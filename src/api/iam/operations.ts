/** Operations on records, from protobuf, and why one is refused. */

import { randomBytes } from 'node:crypto'
import type { ChangeOutcome, Operation } from '../../core/iam/policy/change.ts'
import { isRecordKind, type PolicyRecord, prefixOf } from '../../core/iam/policy/records.ts'
import type { Status } from '../../rpc/grpc/status.ts'
import type * as wire from '../../rpc/proto/iam/v1/iam.ts'
import { toNumber } from '../chainfire/kv-requests.ts'
import { policyRecordOf } from './formats/records.ts'
import { inField, WrongField } from './formats/shapes.ts'
import { statusOf } from './statuses.ts'

/** Throws `WrongField`. */
export function operationOf({ does }: wire.Operation): Operation {
  switch (does?.$case) {
    case 'create':
      return { does: 'create', record: named(inField('create', () => policyRecordOf(does.value))) }
    case 'update': {
      const record = inField('update', () => policyRecordOf(does.value))
      return { does: 'update', record, revision: toNumber(does.value.revision) }
    }
    case 'delete': {
      const { kind, id, revision } = does.value
      if (!isRecordKind(kind)) throw new WrongField('delete.kind', `there is no kind ${kind}`)
      return { does: 'delete', of: kind, id, revision: toNumber(revision) }
    }
    case undefined:
      throw new WrongField('does', 'is empty: create, update or delete something')
  }
}

/** Bindings are many and seldom called by name. */
function named(record: PolicyRecord): PolicyRecord {
  if (record.of !== 'binding' || record.record.id !== '') return record
  const id = `${prefixOf(record.record.scope)}${randomBytes(8).toString('hex')}`
  return { of: 'binding', record: { ...record.record, id } }
}

export const refusalOf = ({
  problem,
  operation,
}: Extract<ChangeOutcome, { readonly ok: false }>): Status =>
  statusOf(problem, operation === undefined ? '' : `operations[${operation}]`)
