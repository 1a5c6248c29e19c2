/** `flaredb.v1.KvRaw`: eventual namespaces. A strong one is refused by name, so that nobody takes its writes for linearizable. */

import { EMPTY } from '../../base/bytes.ts'
import type { EventualOp } from '../../core/flaredb/eventual/types.ts'
import type { Timestamp } from '../../core/flaredb/region/types.ts'
import { type Call, type Method, service } from '../../rpc/grpc/service.ts'
import { Status } from '../../rpc/grpc/status.ts'
import {
  KvRawDefinition,
  type RawBatchPart,
  type RawOp,
} from '../../rpc/proto/flaredb/v1/flaredb.ts'
import type { AsyncFlareRouter, EventualPart } from '../flaredb/router/async-router.ts'
import {
  checkCount,
  checkKey,
  checkKeys,
  checkLifetime,
  checkLifetimes,
  checkRange,
  checkWrites,
  scanLimit,
} from './checks.ts'
import { BATCH_MAX, GET_MAX } from './limits.ts'
import { within } from './patience.ts'
import { atOf, lifetimeOf, listsOf, rowOf } from './shapes.ts'
import { invalid, statusOf } from './statuses.ts'

interface Written {
  readonly version: Timestamp
  readonly existed: readonly boolean[]
}

export function rawService(flare: AsyncFlareRouter): readonly Method[] {
  const one = async (
    namespace: string,
    op: EventualOp,
    after: bigint,
    look: boolean,
    call: Call,
  ): Promise<Written | Status> => {
    const batch = { ops: [op], after: atOf(after), checkExisting: look }
    const done = await within(flare, call).rawBatch(namespace, batch)
    if (!done.ok) return statusOf(done.problem)
    const { outcome } = done.value[0] as EventualPart
    return outcome.type === 'written' ? outcome : statusOf(outcome.problem)
  }
  return service(KvRawDefinition, {
    async rawPut({ namespace, key, value, ttlMs, after }, call) {
      const refused = checkWrites('writes', [{ key, value }], 1) ?? checkLifetime(ttlMs)
      if (refused) return refused
      const op: EventualOp = { key, action: 'put', value, ttlMs: Number(ttlMs) }
      const done = await one(namespace, op, after, false, call)
      return done instanceof Status ? done : { success: true, version: done.version }
    },

    async rawDelete({ namespace, key, after }, call) {
      const refused = checkKey(key)
      if (refused) return refused
      const op: EventualOp = { key, action: 'delete', value: EMPTY, ttlMs: 0 }
      const done = await one(namespace, op, after, true, call)
      if (done instanceof Status) return done
      return { success: true, existed: done.existed[0] === true, version: done.version }
    },

    async rawGet({ namespace, key }, call) {
      const refused = checkKey(key)
      if (refused) return refused
      const found = await within(flare, call).rawGet(namespace, [key])
      if (!found.ok) return statusOf(found.problem)
      const row = found.value[0]
      return row === undefined
        ? { found: false, value: EMPTY, version: 0n }
        : { found: true, value: row.value, version: row.version }
    },

    async rawBatchGet({ namespace, keys }, call) {
      const refused = checkCount('keys', keys.length, GET_MAX) ?? checkKeys(keys)
      if (refused) return refused
      const found = await within(flare, call).rawGet(namespace, keys)
      return found.ok ? { rows: found.value.map(rowOf) } : statusOf(found.problem)
    },

    async rawScan({ namespace, startKey: from, endKey: to, reverse, keysOnly, ...asked }, call) {
      const limit = scanLimit(asked.limit)
      if (limit instanceof Status) return limit
      const refused = checkRange(from, to)
      if (refused) return refused
      const request = { from, to, limit, reverse, keysOnly }
      const page = await within(flare, call).rawScan(namespace, request)
      return page.ok ? listsOf(page.value) : statusOf(page.problem)
    },

    async rawBatchWrite({ namespace, ops: wanted, after }, call) {
      const ops = wanted.flatMap(opOf)
      if (ops.length < wanted.length) return invalid('an operation neither puts nor deletes')
      const refused = checkWrites('operations', ops, BATCH_MAX) ?? checkLifetimes(wanted)
      if (refused) return refused
      const batch = { ops, after: atOf(after), checkExisting: false }
      const done = await within(flare, call).rawBatch(namespace, batch)
      return done.ok ? { parts: done.value.map(partOf) } : statusOf(done.problem)
    },
  })
}

function opOf(op: RawOp): readonly EventualOp[] {
  const { key, action } = op
  if (action?.$case === 'put') {
    return [{ key, action: 'put', value: action.value, ...lifetimeOf(op) }]
  }
  if (action?.$case !== 'delete' || !action.value) return []
  return [{ key, action: 'delete', value: EMPTY, ttlMs: 0 }]
}

const partOf = ({ ops, outcome }: EventualPart): RawBatchPart => ({
  ops,
  outcome:
    outcome.type === 'written'
      ? { $case: 'written', value: { version: outcome.version } }
      : { $case: 'failure', value: outcome.problem },
})
