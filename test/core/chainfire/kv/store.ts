/** Request builders, and a `KvMachine` whose rows are kept in a map. */

import assert from 'node:assert/strict'
import { rangeOf } from '../../../../sim/chainfire/workload/requests.ts'
import { type Bytes, keyBytes } from '../../../../src/base/bytes.ts'
import { KvMachine, KvRestore } from '../../../../src/core/chainfire/kv/machine.ts'
import { Selection } from '../../../../src/core/chainfire/kv/range.ts'
import {
  type PendingResult,
  type Result,
  withPairs,
  withTotals,
} from '../../../../src/core/chainfire/kv/results.ts'
import { Budget, type Sliced } from '../../../../src/core/chainfire/kv/slices.ts'
import type {
  Command,
  CommandResult,
  Compare,
  DeleteRangeRequest,
  Event,
  KeyValue,
  KvError,
  KvWrite,
  LeaseEvent,
  LeaseRecord,
  PutRequest,
  RangeRequest,
  RangeResponse,
  RequestOp,
  StoredVersion,
  TxnRequest,
  TxnResponse,
} from '../../../../src/core/chainfire/kv/types.ts'
import { compareRevisions, type RevisionId } from '../../../../src/core/chainfire/mvcc/key-index.ts'

export const bytes = (text: string): Bytes => Uint8Array.from(text, (c) => c.charCodeAt(0))
export const text = (b: Bytes): string => String.fromCharCode(...b)

export function put(key: string, value = '', overrides: Partial<PutRequest> = {}): PutRequest {
  return {
    key: bytes(key),
    value: bytes(value),
    lease: 0n,
    prevKv: false,
    ignoreValue: false,
    ignoreLease: false,
    ...overrides,
  }
}

export function range(key: string, end = '', overrides: Partial<RangeRequest> = {}): RangeRequest {
  return {
    ...rangeOf(key),
    key: bytes(key),
    rangeEnd: bytes(end),
    ...overrides,
  }
}

export function del(key: string, end = '', prevKv = false): DeleteRangeRequest {
  return { key: bytes(key), rangeEnd: bytes(end), prevKv }
}

export const opPut = (...args: Parameters<typeof put>): RequestOp => ({
  op: 'put',
  request: put(...args),
})
export const opRange = (...args: Parameters<typeof range>): RequestOp => ({
  op: 'range',
  request: range(...args),
})
export const opDelete = (...args: Parameters<typeof del>): RequestOp => ({
  op: 'delete-range',
  request: del(...args),
})
export const opTxn = (...args: Parameters<typeof txn>): RequestOp => ({
  op: 'txn',
  request: txn(...args),
})

export function txn(
  compare: readonly Compare[],
  success: readonly RequestOp[] = [],
  failure: readonly RequestOp[] = [],
): TxnRequest {
  return { compare, success, failure }
}

/** Builds a transaction compare. */
export function compareOf(
  key: string,
  target: 'version' | 'create' | 'mod' | 'lease' | 'value',
  result: Compare['result'],
  value: number | bigint | string,
  end = '',
): Compare {
  const operand = (
    target === 'value' ? { target, value: bytes(String(value)) } : { target, value }
  ) as Compare['operand']
  return { key: bytes(key), rangeEnd: bytes(end), result, operand }
}

/** A command's complete result, and everything that it changed. */
export interface ApplyResult {
  readonly result: CommandResult
  readonly revision: number
  readonly writes: readonly KvWrite[]
  readonly events: readonly Event[]
  readonly leaseEvents: readonly LeaseEvent[]
}

/** Runs all work in tiny slices. */
export class TestStore {
  readonly io = { read: { get: (at: RevisionId) => this.value(at) }, budget: new Budget(6) }
  machine = new KvMachine()
  term = 1
  readonly rows = new Map<string, StoredVersion>()
  readonly leases = new Map<bigint, LeaseRecord>()
  readonly #compacted: RevisionId[] = []

  /** Runs one slice. Returns the result if it was the last. */
  step<T>(steps: Sliced<T>): { readonly value: T } | undefined {
    this.io.budget.refill()
    const step = steps.next()
    return step.done ? step : undefined
  }

  run<T>(steps: Sliced<T>, betweenSlices?: () => void): T {
    for (;;) {
      const last = this.step(steps)
      if (last !== undefined) return last.value
      betweenSlices?.()
    }
  }

  apply(command: Command, betweenSlices?: () => void): ApplyResult {
    const at = { index: this.machine.appliedIndex + 1, term: this.term }
    const writes: KvWrite[] = []
    const events: Event[] = []
    const onVersion = (write: KvWrite, event: Event): void => {
      writes.push(write)
      events.push(event)
      this.write([write])
    }
    const applied = this.run(
      this.machine.apply(at, command, { ...this.io, onVersion }),
      betweenSlices,
    )
    const { revision, leaseWrites, leaseEvents } = applied
    this.machine.finishEntry(at)
    this.write(leaseWrites)
    const result = this.run(this.complete(applied)) as CommandResult
    return { result, revision, writes: [...writes, ...leaseWrites], events, leaseEvents }
  }

  /** Adds its pairs to a result, under a pin. */
  *complete({ result, queries }: PendingResult, selection = new Selection()): Sliced<Result> {
    const pin = this.machine.pin(this.machine.compactRevision)
    yield* this.machine.select(queries, selection, this.io)
    const pairs = Array.from({ length: selection.size }, (_, position) => {
      const version = selection.versionToRead(position)
      return selection.pairAt(position, version && this.value(version))
    })
    pin.release()
    return withPairs(withTotals(result, selection.totals), selection.lengths, pairs)
  }

  *readTxn(request: TxnRequest): Sliced<TxnResponse | KvError> {
    const pin = this.machine.pin(this.machine.compactRevision)
    const pending = yield* this.machine.readTxn(request, this.io)
    const result = typeof pending === 'string' ? pending : yield* this.complete(pending)
    pin.release()
    return typeof result === 'string' ? result : resultOf(result, 'txn').response
  }

  *scan(request: RangeRequest, selection?: Selection): Sliced<RangeResponse | KvError> {
    const pending = this.machine.range(request)
    if (typeof pending === 'string') return pending
    return resultOf(yield* this.complete(pending, selection), 'range').response
  }

  leaseKeys(id: bigint): Bytes[] {
    return this.machine.leaseKeys(id).flat().map(keyBytes)
  }

  write(writes: readonly KvWrite[]): void {
    for (const write of writes) {
      if (write.row === 'put') {
        this.rows.set(name(write.revisionId), {
          revisionId: write.revisionId,
          key: write.kv.key,
          kv: write.kv,
        })
      } else if (write.row === 'tombstone') {
        this.rows.set(name(write.revisionId), {
          revisionId: write.revisionId,
          key: write.key,
          kv: undefined,
        })
      } else if (write.row === 'lease') {
        this.leases.set(write.lease.id, write.lease)
      } else if (write.row === 'lease-drop') {
        this.leases.delete(write.id)
      }
    }
  }

  value(at: RevisionId): KeyValue {
    const kv = this.rows.get(name(at))?.kv
    assert(kv !== undefined, `no value at ${name(at)}`)
    return kv
  }

  put(...args: Parameters<typeof put>): ApplyResult {
    return this.apply({ op: 'put', request: put(...args) })
  }

  del(...args: Parameters<typeof del>): ApplyResult {
    return this.apply({ op: 'delete-range', request: del(...args) })
  }

  txn(...args: Parameters<typeof txn>): TxnResponse {
    return resultOf(this.apply({ op: 'txn', request: txn(...args) }).result, 'txn').response
  }

  compact(revision: number): KvError | undefined {
    return errorOf(this.apply({ op: 'compact', revision }))
  }

  compactPhysically(batchLimit = 1000): void {
    while (this.machine.compacting) this.compactionStep(batchLimit)
  }

  /** Compacts the index first, then deletes the rows, oldest first. */
  compactionStep(limit: number): void {
    if (!this.machine.canDeleteRows) {
      this.#compacted.push(...this.machine.compactIndex(limit))
      this.#compacted.sort(compareRevisions)
      return
    }
    for (const at of this.#compacted.splice(0, limit)) {
      assert(this.rows.delete(name(at)), 'a compacted version is not stored')
    }
    if (this.#compacted.length === 0) this.machine.finishCompaction()
  }

  grant(id: bigint, ttl = 60): KvError | undefined {
    return errorOf(this.apply({ op: 'lease-grant', id, ttl }))
  }

  revoke(id: bigint, term = 0, granted = 0): ApplyResult {
    return this.apply({ op: 'lease-revoke', id, term, grantIndex: granted })
  }

  range(...args: Parameters<typeof range>): RangeResponse {
    const response = this.tryRange(...args)
    assert(typeof response !== 'string', `range failed: ${String(response)}`)
    return response
  }

  tryRange(...args: Parameters<typeof range>): RangeResponse | KvError {
    return this.run(this.scan(range(...args)))
  }

  keys(...args: Parameters<typeof range>): string[] {
    return this.range(...args).kvs.map((kv) => text(kv.key))
  }

  get(key: string, revision = 0): KeyValue | undefined {
    return this.range(key, '', { revision }).kvs[0]
  }

  sortedRows(): StoredVersion[] {
    return [...this.rows.values()].sort((a, b) => compareRevisions(a.revisionId, b.revisionId))
  }

  /** Returns the versions of revisions `from` to `to`, inclusive. */
  history(from: number, to: number): StoredVersion[] {
    return this.sortedRows().filter(
      ({ revisionId }) => revisionId.main >= from && revisionId.main <= to,
    )
  }

  /** Returns a copy restored from the rows. */
  restarted(meta = this.machine.meta()): TestStore {
    const copy = new TestStore()
    const restore = new KvRestore(meta)
    for (const lease of this.leases.values()) restore.addLease(lease)
    for (const row of this.sortedRows()) restore.addVersion(row)
    copy.machine = restore.finish()
    copy.term = this.term
    for (const [at, row] of this.rows) copy.rows.set(at, row)
    for (const [id, lease] of this.leases) copy.leases.set(id, lease)
    return copy
  }
}

export function errorOf(applied: ApplyResult): KvError | undefined {
  return applied.result.op === 'error' ? applied.result.error : undefined
}

export function resultOf<Op extends Result['op']>(
  result: Result,
  op: Op,
): Extract<Result, { op: Op }> {
  assert.equal(result.op, op)
  return result as Extract<Result, { op: Op }>
}

function name(at: RevisionId): string {
  return `${at.main}/${at.sub}`
}
