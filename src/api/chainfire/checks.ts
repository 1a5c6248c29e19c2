import type { Call } from '../../rpc/grpc/service.ts'
import { Code, Status } from '../../rpc/grpc/status.ts'
import {
  type Compare,
  Compare_CompareResult,
  Compare_CompareTarget,
  type DeleteRangeRequest,
  type PutRequest,
  type RangeRequest,
  RangeRequest_SortOrder,
  RangeRequest_SortTarget,
  type RequestOp,
  type TxnRequest,
} from '../../rpc/proto/etcdserverpb/kv.ts'
import { REFUSALS } from './errors.ts'

const SORT_ORDERS: ReadonlySet<number> = new Set(Object.values(RangeRequest_SortOrder))
const SORT_TARGETS: ReadonlySet<number> = new Set(Object.values(RangeRequest_SortTarget))
const COMPARE_RESULTS: ReadonlySet<number> = new Set(Object.values(Compare_CompareResult))
const COMPARE_TARGETS: ReadonlySet<number> = new Set(Object.values(Compare_CompareTarget))
/** etcd accepts such a compare, and may then run writes that it was meant to guard. */
const UNKNOWN_COMPARE = new Status(
  Code.INVALID_ARGUMENT,
  'etcdserver: unknown compare result or target',
)
/** The overhead of a request in etcd's log entry, which counts toward its size limit. */
const ENTRY_BYTES = 18

type Verdict = Status | undefined

export function checkSize(call: Call, maxRequestBytes: number): Verdict {
  return call.requestBytes + ENTRY_BYTES > maxRequestBytes ? REFUSALS.requestTooLarge : undefined
}

export function checkRange(request: RangeRequest): Verdict {
  if (request.key.length === 0) return REFUSALS.emptyKey
  if (!SORT_ORDERS.has(request.sortOrder)) return REFUSALS.invalidSortOption
  return SORT_TARGETS.has(request.sortTarget) ? undefined : REFUSALS.invalidSortOption
}

export function checkPut(request: PutRequest): Verdict {
  if (request.key.length === 0) return REFUSALS.emptyKey
  if (request.ignoreValue && request.value.length > 0) return REFUSALS.valueProvided
  if (request.ignoreLease && request.lease !== 0n) return REFUSALS.leaseProvided
  return undefined
}

export function checkDelete(request: DeleteRangeRequest): Verdict {
  return request.key.length === 0 ? REFUSALS.emptyKey : undefined
}

/** `budget` bounds each list. Nested transactions get what the longest list leaves of it. */
export function checkTxn(request: TxnRequest, budget: number): Verdict {
  const { compare, success, failure } = request
  const longest = Math.max(compare.length, success.length, failure.length)
  if (longest > budget) return REFUSALS.tooManyOps
  return (
    firstOf(compare, checkCompare) ??
    firstOf(success, (op) => checkOp(op, budget - longest)) ??
    firstOf(failure, (op) => checkOp(op, budget - longest))
  )
}

function checkCompare(compare: Compare): Verdict {
  if (compare.key.length === 0) return REFUSALS.emptyKey
  const isKnown = COMPARE_RESULTS.has(compare.result) && COMPARE_TARGETS.has(compare.target)
  return isKnown ? undefined : UNKNOWN_COMPARE
}

function checkOp({ request }: RequestOp, budget: number): Verdict {
  switch (request?.$case) {
    case 'requestRange':
      return checkRange(request.value)
    case 'requestPut':
      return checkPut(request.value)
    case 'requestDeleteRange':
      return checkDelete(request.value)
    case 'requestTxn':
      return checkTxn(request.value, budget)
    case undefined:
      return REFUSALS.keyNotFound
  }
}

function firstOf<T>(items: readonly T[], check: (item: T) => Verdict): Verdict {
  for (const item of items) {
    const verdict = check(item)
    if (verdict) return verdict
  }
  return undefined
}
