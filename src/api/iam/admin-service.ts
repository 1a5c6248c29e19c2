/** `iam.v1.IamAdmin`: the records that decide, read and changed. Who may do so, the gate has looked at. */

import type { AdminNote } from '../../actors/iam/rows.ts'
import { BUILT_IN } from '../../core/iam/policy/built-in.ts'
import type { Operation } from '../../core/iam/policy/change.ts'
import { isRecordKind, type PolicyRecord } from '../../core/iam/policy/records.ts'
import { type Call, type Method, service } from '../../rpc/grpc/service.ts'
import {
  type ChangeRequest,
  IamAdminDefinition,
  type Record as WireRecord,
} from '../../rpc/proto/iam/v1/iam.ts'
import { wantedBy } from '../gate/rules/iam.ts'
import { wireRecord } from './formats/records.ts'
import { eachIn } from './formats/shapes.ts'
import { operationOf, refusalOf } from './operations.ts'
import { pageOf } from './paging.ts'
import type { PolicyCache } from './state/policy-cache.ts'
import { invalid, naming, statusOf } from './statuses.ts'

const OPERATIONS_MAX = 200
const REASON_MAX = 1_000

export function adminService(policy: PolicyCache): readonly Method[] {
  return service(IamAdminDefinition, {
    async get({ kind, id }) {
      if (!isRecordKind(kind)) return invalid('kind', `there is no kind ${JSON.stringify(kind)}`)
      const known = await policy.newest()
      if (!known.ok) return statusOf(known.problem)
      const builtIn = kind === 'role' ? BUILT_IN.find((role) => role.id === id) : undefined
      if (builtIn !== undefined) return wireRecord({ of: 'role', record: builtIn }, 0, true)
      const entry = policy.book.entry(kind, id)
      if (entry === undefined) {
        return statusOf({ reason: 'not-found', text: `there is no ${kind} ${id}`, field: 'id' })
      }
      return wireRecord({ of: kind, record: entry.record } as PolicyRecord, entry.revision)
    },

    list: (request) =>
      naming(async () => {
        const { kind, within } = request
        if (!isRecordKind(kind)) return invalid('kind', `there is no kind ${JSON.stringify(kind)}`)
        const { limit, after } = pageOf(request)
        const known = await policy.newest()
        if (!known.ok) return statusOf(known.problem)
        const prefix = within === '' ? '' : `${within}/`
        const records: WireRecord[] = []
        if (kind === 'role' && after === '' && within === '') {
          records.push(...BUILT_IN.map((record) => wireRecord({ of: 'role', record }, 0, true)))
        }
        let last = ''
        let count = 0
        let more = false
        policy.book.walk(kind, after === '' ? prefix : `${after}\0`, ({ record, revision }) => {
          if (!record.id.startsWith(prefix)) return false
          more = count === limit
          if (more) return false
          last = record.id
          count++
          records.push(wireRecord({ of: kind, record } as PolicyRecord, revision))
          return true
        })
        return {
          records,
          nextPageToken: more ? last : '',
          revision: BigInt(policy.book.revision),
        }
      }),

    change: (request, call) =>
      naming(async () => {
        const { operations, reason } = request
        if (operations.length === 0 || operations.length > OPERATIONS_MAX) {
          return invalid('operations', `must be 1 to ${OPERATIONS_MAX}`)
        }
        if (reason.length > REASON_MAX) return invalid('reason', `${REASON_MAX} characters at most`)
        const asked = eachIn('operations', operations, operationOf)
        const done = await policy.change({
          operations: asked,
          note: noteOf(request, asked, call),
          by: call.caller && { ...call.caller, sourceIp: call.peer.address },
        })
        if (!done.ok) return refusalOf(done)
        const records = done.draft.changes.flatMap(({ now }) =>
          now === undefined ? [] : [wireRecord(now, done.revision)],
        )
        return { records, revision: BigInt(done.revision) }
      }),
  })
}

/** One operation is told as what it is; of many, how many. */
function noteOf(
  { operations, reason }: ChangeRequest,
  asked: readonly Operation[],
  { caller, peer }: Call,
): AdminNote {
  const [wanted, ...more] = operations.flatMap(wantedBy)
  const [only] = asked
  const single = more.length === 0 && wanted !== undefined && only !== undefined
  return {
    atMs: Date.now(),
    actor: caller === undefined ? 'anybody' : `${caller.principal.kind}/${caller.principal.id}`,
    action: single ? wanted.action : 'iam:policy:change',
    target: single ? nameOf(only) : `${asked.length} records`,
    source: peer.address,
    reason,
  }
}

/** `binding/acme/1f0c…`, also where the id was given here. */
const nameOf = (operation: Operation): string =>
  operation.does === 'delete'
    ? `${operation.of}/${operation.id}`
    : `${operation.record.of}/${operation.record.record.id}`
