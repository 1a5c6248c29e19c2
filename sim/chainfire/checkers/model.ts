/**
 * A reference model of etcd's key-value semantics: computes a command's events and result on a
 * `Timeline`. It tracks leases only as ids on keys.
 */

import type {
  Command,
  CommandResult,
  Compare,
  Event,
  KeyValue,
  PutRequest,
  RangeRequest,
  RangeResponse,
  RequestOp,
  ResponseOp,
  TxnRequest,
  TxnResponse,
} from '../../../src/core/chainfire/kv/types.ts'
import { inRange, keyText, type Timeline } from '../../engine/checkers/timeline.ts'

/** A shorter TTL is raised to this. */
export const MIN_TTL_SECONDS = 2

interface Effect {
  readonly events: readonly Event[]
  readonly result: CommandResult
}

/** The state that a command sees: the timeline at a base revision plus the command's own writes. */
class View {
  readonly events: Event[] = []
  readonly #pendingWrites = new Map<string, KeyValue | undefined>()
  readonly #timeline: Timeline
  readonly base: number

  constructor(timeline: Timeline, base: number) {
    this.#timeline = timeline
    this.base = base
  }

  get revision(): number {
    return this.events.length > 0 ? this.base + 1 : this.base
  }

  before(): View {
    return new View(this.#timeline, this.base)
  }

  range(key: string, end: string): KeyValue[] {
    const found = new Map(
      this.#timeline.range(key, end, this.base).map((kv) => [keyText(kv.key), kv] as const),
    )
    for (const [name, kv] of this.#pendingWrites) {
      if (!inRange(name, key, end)) continue
      if (kv) found.set(name, kv)
      else found.delete(name)
    }
    return [...found].sort(([a], [b]) => (a < b ? -1 : 1)).map(([, kv]) => kv)
  }

  timeline(key: string, end: string, revision: number): KeyValue[] {
    return this.#timeline.range(key, end, revision)
  }

  write(event: Event): void {
    this.events.push(event)
    this.#pendingWrites.set(keyText(event.kv.key), event.type === 'put' ? event.kv : undefined)
  }
}

/** Executes a command on the state at revision `base`. */
export function execute(timeline: Timeline, base: number, command: Command): Effect {
  const view = new View(timeline, base)
  const result = run(view, command)
  return { events: result.op === 'error' ? [] : view.events, result }
}

function run(view: View, command: Command): CommandResult {
  switch (command.op) {
    case 'put': {
      const response = put(view, command.request)
      return response ? { op: 'put', response } : { op: 'error', error: 'key-not-found' }
    }
    case 'delete-range':
      return { op: 'delete-range', response: deleteRange(view, command.request) }
    case 'txn': {
      const response = txn(view, command.request)
      return response ? { op: 'txn', response } : { op: 'error', error: 'key-not-found' }
    }
    case 'lease-grant':
      return { op: 'lease-grant', id: command.id, ttl: Math.max(command.ttl, MIN_TTL_SECONDS) }
    case 'lease-revoke': {
      const all = view.range('\0', '\0').filter((kv) => kv.lease === command.id)
      for (const kv of all) view.write(deletion(view, kv))
      return { op: 'lease-revoke' }
    }
    case 'import':
      throw new RangeError('imports have their own model')
    case 'compact':
      return { op: 'compact' }
    case 'lease-checkpoint':
    case 'hash-check':
    case 'auth-marker':
      return { op: command.op }
    case 'alarm':
      return { op: 'alarm', affected: [] }
  }
}

function put(view: View, request: PutRequest): { prevKv: KeyValue | undefined } | undefined {
  const old = view.range(keyText(request.key), '')[0]
  if (!old && (request.ignoreValue || request.ignoreLease)) return undefined
  const revision = view.base + 1
  const kv: KeyValue = {
    key: request.key,
    value: request.ignoreValue && old ? old.value : request.value,
    createRevision: old ? old.createRevision : revision,
    modRevision: revision,
    version: old ? old.version + 1 : 1,
    lease: request.ignoreLease && old ? old.lease : request.lease,
  }
  view.write({ type: 'put', kv, previousRevision: old?.modRevision ?? 0 })
  return { prevKv: request.prevKv ? old : undefined }
}

function deleteRange(
  view: View,
  request: { key: Uint8Array; rangeEnd: Uint8Array; prevKv: boolean },
): { deleted: number; prevKvs: readonly KeyValue[] } {
  const found = view.range(keyText(request.key), keyText(request.rangeEnd))
  for (const kv of found) view.write(deletion(view, kv))
  return { deleted: found.length, prevKvs: request.prevKv ? found : [] }
}

function deletion(view: View, old: KeyValue): Event {
  const kv = { key: old.key, value: new Uint8Array(0), createRevision: 0, version: 0, lease: 0n }
  return {
    type: 'delete',
    kv: { ...kv, modRevision: view.base + 1 },
    previousRevision: old.modRevision,
  }
}

/** The compares of all levels see the state before the transaction. */
function txn(view: View, request: TxnRequest): TxnResponse | undefined {
  const succeeded = succeeds(view.before(), request)
  const responses: ResponseOp[] = []
  for (const op of succeeded ? request.success : request.failure) {
    const response = runOp(view, op)
    if (response === undefined) return undefined
    responses.push(response)
  }
  return { succeeded, responses }
}

const succeeds = (view: View, { compare }: TxnRequest): boolean =>
  compare.every((each) => evaluateCompare(view, each))

/** The operations that a transaction runs on the state at revision `base`, without the nesting. */
export function chosenOps(timeline: Timeline, base: number, request: TxnRequest): RequestOp[] {
  const ops = succeeds(new View(timeline, base), request) ? request.success : request.failure
  return ops.flatMap((op) => (op.op === 'txn' ? chosenOps(timeline, base, op.request) : [op]))
}

function runOp(view: View, op: RequestOp): ResponseOp | undefined {
  if (op.op === 'range') {
    const response = executeRange(view, op.request)
    return { op: 'range', revision: view.revision, response }
  }
  if (op.op === 'put') {
    const response = put(view, op.request)
    return response && { op: 'put', revision: view.revision, response }
  }
  if (op.op === 'delete-range') {
    const response = deleteRange(view, op.request)
    return { op: 'delete-range', revision: view.revision, response }
  }
  const response = txn(view, op.request)
  // As in etcd, the header of a nested transaction is empty.
  return response && { op: 'txn', revision: 0, response }
}

function evaluateCompare(view: View, compare: Compare): boolean {
  const found = view.range(keyText(compare.key), keyText(compare.rangeEnd))
  if (found.length > 0) return found.every((kv) => compareOne(kv, compare))
  return compare.operand.target !== 'value' && compareOne(undefined, compare)
}

function compareOne(kv: KeyValue | undefined, compare: Compare): boolean {
  const order = orderOf(kv, compare.operand)
  if (compare.result === 'equal') return order === 0
  if (compare.result === 'not-equal') return order !== 0
  return compare.result === 'greater' ? order > 0 : order < 0
}

function orderOf(kv: KeyValue | undefined, operand: Compare['operand']): number {
  if (operand.target === 'value') {
    const actual = kv ? keyText(kv.value) : ''
    const expected = keyText(operand.value)
    return actual < expected ? -1 : actual > expected ? 1 : 0
  }
  if (operand.target === 'lease') {
    const actual = kv?.lease ?? 0n
    return actual < operand.value ? -1 : actual > operand.value ? 1 : 0
  }
  const field = { version: kv?.version, create: kv?.createRevision, mod: kv?.modRevision }
  return (field[operand.target] ?? 0) - operand.value
}

function executeRange(view: View, request: RangeRequest): RangeResponse {
  const key = keyText(request.key)
  const end = keyText(request.rangeEnd)
  const isHistorical = request.revision > 0 && request.revision <= view.base
  const found = isHistorical ? view.timeline(key, end, request.revision) : view.range(key, end)
  const matching = sorted(
    found.filter((kv) => passesFilters(kv, request)),
    request,
  )
  const limited = request.limit > 0 ? matching.slice(0, request.limit) : matching
  if (request.countOnly) return { kvs: [], more: false, count: found.length }
  const kvs = request.keysOnly
    ? limited.map((kv) => ({ ...kv, value: new Uint8Array(0) }))
    : limited
  return { kvs, more: limited.length < matching.length, count: found.length }
}

function passesFilters({ modRevision, createRevision }: KeyValue, request: RangeRequest): boolean {
  const isWithin = (value: number, min: number, max: number): boolean =>
    min <= value && value <= (max || Number.POSITIVE_INFINITY)
  return (
    isWithin(modRevision, request.minModRevision, request.maxModRevision) &&
    isWithin(createRevision, request.minCreateRevision, request.maxCreateRevision)
  )
}

/** Ties stay in key order. */
function sorted(kvs: readonly KeyValue[], { sortTarget, sortOrder }: RangeRequest): KeyValue[] {
  const field = ({ key, value, version, createRevision, modRevision }: KeyValue) =>
    ({
      key: keyText(key),
      value: keyText(value),
      version,
      create: createRevision,
      mod: modRevision,
    })[sortTarget]
  const sign = sortOrder === 'descend' ? -1 : 1
  return kvs.toSorted((a, b) => (field(a) < field(b) ? -sign : field(a) > field(b) ? sign : 0))
}

/** Returns the expected response to a range request at revision `base`. */
export function expectedRange(
  timeline: Timeline,
  base: number,
  request: RangeRequest,
): RangeResponse {
  return executeRange(new View(timeline, base), request)
}
