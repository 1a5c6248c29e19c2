/** `flaredb.v1.Kv`: all that strong namespaces can do with single keys, batches and ranges. */

import { EMPTY } from '../../base/bytes.ts'
import { type WriteOp as Op, timestamp } from '../../core/flaredb/region/types.ts'
import { type Method, PartlyEncoded, service } from '../../rpc/grpc/service.ts'
import { Status } from '../../rpc/grpc/status.ts'
import {
  type BatchPart,
  type GetRequest,
  type GetResponse,
  KvDefinition,
  type ScanRequest,
  type ScanResponse,
  type WriteOp,
} from '../../rpc/proto/flaredb/v1/flaredb.ts'
import type {
  AsyncFlareRouter,
  Outcome,
  PartOutcome,
  BatchPart as PartTold,
  ScanPage,
} from '../flaredb/router/async-router.ts'
import {
  checkCount,
  checkKey,
  checkKeys,
  checkLifetime,
  checkLifetimes,
  checkRange,
  checkSession,
  checkWrites,
  scanLimit,
} from './checks.ts'
import { BATCH_MAX, DELETE_RANGE_MAX, GET_MAX } from './limits.ts'
import { within } from './patience.ts'
import { atOf, lifetimeOf, rowOf, sessionOf } from './shapes.ts'
import { invalid, statusOf } from './statuses.ts'
import { watchHandler } from './watch.ts'

type Written = Outcome<Exclude<PartOutcome, { readonly type: 'failed' }>>

export function kvService(flare: AsyncFlareRouter): readonly Method[] {
  return service(KvDefinition, {
    get: (request, call) => get(within(flare, call), request),
    scan: (request, call) => scan(within(flare, call), request),

    async put({ namespace, key, value, ttlMs, session }, call) {
      const refused =
        checkWrites('writes', [{ key, value }], 1) ?? checkLifetime(ttlMs) ?? checkSession(session)
      if (refused) return refused
      const op: Op = { key, action: 'put', value, ttlMs: Number(ttlMs), expect: undefined }
      return versionOf(await within(flare, call).write(namespace, op, sessionOf(session)))
    },

    async delete({ namespace, key, session }, call) {
      const refused = checkKey(key) ?? checkSession(session)
      if (refused) return refused
      const op: Op = { key, action: 'delete', value: EMPTY, ttlMs: 0, expect: undefined }
      return versionOf(await within(flare, call).write(namespace, op, sessionOf(session)))
    },

    async batch({ namespace, ops: wanted, session }, call) {
      const ops: Op[] = []
      for (const each of wanted) {
        const op = opOf(each)
        if (op === undefined) return invalid('an operation neither puts nor deletes')
        ops.push(op)
      }
      const refused =
        checkWrites('operations', ops, BATCH_MAX) ?? checkLifetimes(wanted) ?? checkSession(session)
      if (refused) return refused
      const done = await within(flare, call).batch(namespace, ops, sessionOf(session))
      return done.ok ? { parts: done.value.map(partOf) } : statusOf(done.problem)
    },

    async deleteRange({ namespace, startKey, endKey, limit: wanted }, call) {
      const limit = wanted === 0 ? DELETE_RANGE_MAX : wanted
      const refused =
        checkRange(startKey, endKey) ?? checkCount('keys to delete', limit, DELETE_RANGE_MAX)
      if (refused) return refused
      const done = await within(flare, call).deleteRange(
        namespace,
        { from: startKey, to: endKey },
        limit,
      )
      if (!done.ok) return statusOf(done.problem)
      const { keys, next } = done.value
      return { deleted: BigInt(keys), hasMore: next !== undefined, nextKey: next ?? EMPTY }
    },

    async checksum({ namespace, startKey, endKey, at }, call) {
      const refused = checkRange(startKey, endKey)
      if (refused) return refused
      const range = { from: startKey, to: endKey }
      const done = await within(flare, call).checksum(namespace, range, atOf(at))
      if (!done.ok) return statusOf(done.problem)
      const { rows, bytes, hash, at: summed } = done.value
      return { rows: BigInt(rows), bytes: BigInt(bytes), hash, at: summed }
    },

    watch: watchHandler(flare),
  })
}

export async function get(
  flare: AsyncFlareRouter,
  request: GetRequest,
): Promise<GetResponse | Status> {
  const { namespace, keys, at } = request
  const refused = checkCount('keys', keys.length, GET_MAX) ?? checkKeys(keys)
  if (refused) return refused
  const found = await flare.get(namespace, keys, atOf(at))
  return found.ok ? { rows: found.value.map(rowOf) } : statusOf(found.problem)
}

/** The rows go to the client as the regions have packed them. */
export async function scan(
  flare: AsyncFlareRouter,
  request: ScanRequest,
): Promise<PartlyEncoded<ScanResponse> | Status> {
  const page = await scanPage(flare, request)
  if (page instanceof Status) return page
  const { rows, next } = page
  const rest = { rows: [], hasMore: next !== undefined, nextKey: next ?? EMPTY }
  return new PartlyEncoded(rows.parts, rest)
}

export async function scanPage(
  flare: AsyncFlareRouter,
  request: ScanRequest,
): Promise<ScanPage | Status> {
  const { namespace, startKey: from, endKey: to, reverse, keysOnly } = request
  const limit = scanLimit(request.limit)
  if (limit instanceof Status) return limit
  const refused = checkRange(from, to)
  if (refused) return refused
  const range = { from, to, limit, reverse, keysOnly, at: atOf(request.at) }
  const page = await flare.scan(namespace, range)
  return page.ok ? page.value : statusOf(page.problem)
}

/** A write without an expectation meets no other version. */
function versionOf(written: Written): { readonly version: bigint } | Status {
  if (!written.ok) return statusOf(written.problem)
  return { version: written.value.type === 'written' ? written.value.version : 0n }
}

function opOf(op: WriteOp): Op | undefined {
  const { key, action, expectedVersion } = op
  const expect = expectedVersion === undefined ? undefined : timestamp(expectedVersion)
  if (action?.$case === 'put') {
    return { key, action: 'put', value: action.value, ...lifetimeOf(op), expect }
  }
  if (action?.$case !== 'delete' || !action.value) return undefined
  return { key, action: 'delete', value: EMPTY, ttlMs: 0, expect }
}

function partOf({ ops, outcome }: PartTold): BatchPart {
  switch (outcome.type) {
    case 'written':
      return { ops, outcome: { $case: 'written', value: { version: outcome.version } } }
    case 'mismatch':
      return { ops, outcome: { $case: 'mismatch', value: { versions: outcome.versions } } }
    case 'failed':
      return { ops, outcome: { $case: 'failure', value: outcome.problem } }
  }
}
