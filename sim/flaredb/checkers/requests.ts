/** Checks the requests with random options against the committed versions of their keys. */

import type { CommittedVersion } from '../../engine/checkers/regions/version-observer.ts'
import type { Violation } from '../../engine/report.ts'
import type {
  RequestCall,
  Result,
  TextOp,
  TextRange,
  TextRow,
} from '../workload/request-history.ts'

/** The versions of each key, oldest first. The keys are in order. */
type Histories = ReadonlyMap<string, readonly CommittedVersion[]>

const msOf = (timestamp: bigint): number => Number(timestamp / 65_536n)
const isIn = ({ from, to }: TextRange, key: string): boolean =>
  from <= key && (to === '' || key < to)

const format = (value: unknown): string =>
  JSON.stringify(value, (_, inner) =>
    typeof inner === 'bigint' ? String(inner) : typeof inner === 'string' ? inner.trimEnd() : inner,
  )

const toRow = (key: string, { value, commitTs, expiryMs }: CommittedVersion): TextRow => ({
  key,
  value,
  version: commitTs,
  expiryMs,
})

const withoutValue = <Row extends TextRow>(row: Row): Row => ({ ...row, value: row.value && '' })

function* compare(found: unknown, expected: unknown): Generator<string> {
  if (format(found) !== format(expected))
    yield `returned ${format(found)}, expected ${format(expected)}`
}

export function checkRequests(
  calls: readonly RequestCall[],
  histories: Histories,
  keepVersionsMs: number,
): Violation[] {
  const checker = new RequestChecker(calls, histories, keepVersionsMs)
  const violations = calls.flatMap((call) => {
    const { outcome: _, ...request } = call
    return [...checker.problemsOf(call)].slice(0, 1).map((problem) => ({
      invariant: 'flare.request',
      message: `${format(request)}: ${problem}`,
      atUs: call.returnUs ?? call.invokeUs,
    }))
  })
  return [
    ...violations,
    ...[...checker.strayDeletes()].map((message) => ({ invariant: 'flare.request', message })),
  ]
}

class RequestChecker {
  readonly #calls: readonly RequestCall[]
  readonly #histories: Histories
  readonly #keepVersionsMs: number
  /** The rows that each checksum was returned for, and the reverse. */
  readonly #checksums = new Map<bigint | string, bigint | string>()

  constructor(calls: readonly RequestCall[], histories: Histories, keepVersionsMs: number) {
    this.#calls = calls
    this.#histories = histories
    this.#keepVersionsMs = keepVersionsMs
  }

  *problemsOf(call: RequestCall): Generator<string> {
    if (call.outcome === undefined) return
    if (!call.outcome.ok)
      return yield* this.#failure(call, call.outcome.problem.reason, 'ops' in call ? call.ops : [])
    if (call.type === 'batch') yield* this.#batch(call, call.outcome.value)
    else if (call.type === 'txn') yield* this.#txn(call, call.outcome.value)
    else if (call.type === 'delete-range') yield* this.#deleteRange(call, call.outcome.value)
    else if (call.type === 'get')
      yield* compare(
        call.outcome.value,
        call.keys.flatMap((key) => this.#visible(key, call.readTs) ?? []),
      )
    else if (call.type === 'scan') yield* this.#scan(call, call.outcome.value)
    else if (call.type === 'checksum') yield* this.#checksum(call, call.outcome.value)
    else if (call.type === 'watch') yield* this.#watch(call, call.outcome.value)
    else if (call.type === 'digest') {
      const results = call.outcome.value.replicas
        .map(({ result }) => result)
        .filter(({ status }) => status === 'hashed' || status === 'corrupt')
      if (results.some((each) => each.status === 'corrupt' || format(each) !== format(results[0])))
        yield `found the digests ${format(results)}`
    }
  }

  /** Every deletion needs a request that may have made it. */
  *strayDeletes(): Generator<string> {
    for (const [key, versions] of this.#histories) {
      const requests = this.#calls.filter((call) =>
        call.type === 'delete-range'
          ? isIn(call, key)
          : 'ops' in call && call.ops.some((op) => op.key === key && op.action === 'delete'),
      )
      const deletions = versions.filter(({ value }) => value === undefined)
      // A range delete may be repeated after a lost response.
      if (
        deletions.length > requests.length &&
        requests.every(({ type }) => type !== 'delete-range')
      )
        yield `${key} was deleted ${deletions.length} times by ${requests.length} requests`
    }
  }

  #historyOf(key: string): readonly CommittedVersion[] {
    return this.#histories.get(key) ?? []
  }

  /** The value as of `readTs`, unless it has expired by `nowMs`. */
  #visible(key: string, readTs: bigint, nowMs = msOf(readTs)): TextRow | undefined {
    const version = this.#historyOf(key).findLast(({ commitTs }) => commitTs <= readTs)
    if (version?.value === undefined || (version.expiryMs !== 0 && version.expiryMs <= nowMs))
      return undefined
    return toRow(key, version)
  }

  #rowsIn(range: TextRange, readTs: bigint): TextRow[] {
    return [...this.#histories.keys()]
      .filter((key) => isIn(range, key))
      .flatMap((key) => this.#visible(key, readTs) ?? [])
  }

  *#failure(call: RequestCall, reason: string, ops: readonly TextOp[]): Generator<string> {
    if (reason !== 'undetermined') yield* this.#unwritten(ops)
    const earlier = this.#calls.filter(({ invokeUs }) => invokeUs <= (call.returnUs ?? 0))
    if (
      reason === 'quota' &&
      (ops.every(({ value }) => value === '') || earlier.every(({ type }) => type !== 'quota'))
    )
      yield 'was refused for a quota that does not apply'
    const later = this.#calls.find(({ invokeUs }) => invokeUs > (call.returnUs ?? 0) + 1_000_000)
    const ageMs = later && msOf(later.startTs) - msOf('readTs' in call ? call.readTs : call.startTs)
    if (reason === 'too-old' && ageMs !== undefined && ageMs < this.#keepVersionsMs)
      yield `was too old after at most ${ageMs} ms`
    if (reason === 'invalid' || reason === 'namespace-mode') yield `was refused as ${reason}`
  }

  *#unwritten(ops: readonly TextOp[]): Generator<string> {
    for (const { key, value } of ops) {
      if (this.#historyOf(key).some((version) => version.value === value))
        yield `failed, but wrote ${key}`
    }
  }

  *#written(ops: readonly TextOp[], commitTs: bigint): Generator<string> {
    for (const {
      key,
      action,
      value,
      ttlMs,
      expiryMs = ttlMs ? msOf(commitTs) + ttlMs : 0,
    } of ops) {
      const found = this.#historyOf(key).filter(
        (each) => each.commitTs === commitTs || each.value === value,
      )
      const expected =
        action === 'lock' ? [] : [{ key, value: value || undefined, version: commitTs, expiryMs }]
      for (const problem of compare(
        found.map((each) => toRow(key, each)),
        expected,
      ))
        yield `the disks ${problem}`
    }
  }

  *#batch(call: RequestCall<'batch'>, parts: Result<'batch'>): Generator<string> {
    yield* compare(
      parts.flatMap(({ ops }) => ops).sort((a, b) => a - b),
      [...call.ops.keys()],
    )
    for (const { ops: indexes, outcome } of parts) {
      const ops = indexes.map((index) => call.ops[index] as TextOp)
      if (outcome.type === 'failed') yield* this.#failure(call, outcome.problem.reason, ops)
      else if (outcome.type === 'mismatch') yield* this.#mismatch(call, ops, outcome.versions)
      else {
        yield* this.#written(ops, outcome.version)
        for (const { key, expect } of ops) {
          // Expiry was judged at some time between the call and the commit.
          const possible = [call.startTs, outcome.version].map(
            (at) => this.#visible(key, outcome.version - 1n, msOf(at))?.version ?? 0n,
          )
          if (expect !== undefined && !possible.includes(expect))
            yield `wrote ${key}, although it had version ${possible[0]}`
        }
      }
    }
  }

  *#mismatch(
    { startTs }: RequestCall,
    ops: readonly TextOp[],
    found: readonly bigint[],
  ): Generator<string> {
    yield* this.#unwritten(ops)
    if (ops.every(({ expect }, i) => expect === undefined || expect === found[i]))
      yield 'reported a mismatch without one'
    for (const [i, { key, expect }] of ops.entries()) {
      const current = this.#visible(key, startTs)
      const possible = this.#historyOf(key)
        .filter(({ commitTs }) => commitTs > startTs || commitTs === current?.version)
        .flatMap(({ commitTs, value, expiryMs }) =>
          value === undefined ? [0n] : expiryMs > 0 ? [commitTs, 0n] : [commitTs],
        )
      if (
        expect !== undefined &&
        ![current?.version ?? 0n, ...possible].includes(found[i] as bigint)
      )
        yield `found ${key} at the outdated version ${found[i]}`
    }
  }

  *#txn({ ops, startTs }: RequestCall<'txn'>, result: Result<'txn'>): Generator<string> {
    const newer = (key: string) => this.#historyOf(key).filter(({ commitTs }) => commitTs > startTs)
    const inserts = ops.filter(({ action }) => action === 'insert')
    const exists = inserts.some(({ key }) => this.#visible(key, startTs))
    if (result.type === 'aborted') {
      yield* this.#unwritten(ops)
      if (
        result.reason === 'exists' &&
        !exists &&
        inserts.every(({ key }) => newer(key).length === 0)
      )
        yield 'found a key that did not exist'
      return
    }
    yield* this.#written(ops, result.commitTs)
    if (exists) yield 'inserted a key that existed'
    for (const { key } of ops) {
      if (newer(key).some(({ commitTs }) => commitTs < result.commitTs))
        yield `committed over a newer version of ${key}`
    }
  }

  *#deleteRange(
    call: RequestCall<'delete-range'>,
    { keys, next }: Result<'delete-range'>,
  ): Generator<string> {
    if (keys > call.limit) yield `deleted ${keys} keys`
    const covered = { from: call.from, to: next ?? call.to }
    const concurrent = this.#calls.filter(
      ({ returnUs = call.invokeUs }) => returnUs >= call.invokeUs,
    )
    for (const { key, value, version, expiryMs } of this.#rowsIn(covered, call.startTs)) {
      if (expiryMs > 0 || this.#historyOf(key).at(-1)?.commitTs !== version) continue
      // An unconditional write may get a timestamp from before its call.
      const isCertain = !concurrent.some(
        (other) => 'ops' in other && other.ops.some((op) => op.value === value),
      )
      if (isCertain) yield `did not delete ${key}`
    }
  }

  *#scan(call: RequestCall<'scan'>, { rows, next }: Result<'scan'>): Generator<string> {
    const { from, to, reverse, keysOnly, limit } = call
    const all = this.#rowsIn(
      reverse ? { from: next ?? from, to } : { from, to: next ?? to },
      call.readTs,
    )
    const ordered = reverse ? all.toReversed() : all
    yield* compare(rows, keysOnly ? ordered.map(withoutValue) : ordered)
    if (rows.length > limit) yield `returned ${rows.length} rows`
  }

  *#checksum(
    call: RequestCall<'checksum'>,
    { rows, bytes, hash }: Result<'checksum'>,
  ): Generator<string> {
    const expected = this.#rowsIn(call, call.readTs)
    yield* compare(
      [rows, bytes],
      [
        expected.length,
        expected.reduce((sum, { key, value = '' }) => sum + key.length + value.length, 0),
      ],
    )
    const content = format(expected)
    if ((this.#checksums.get(content) ?? hash) !== hash)
      yield 'has another hash than the same rows had before'
    if ((this.#checksums.get(hash) ?? content) !== content)
      yield 'has the hash that other rows had before'
    this.#checksums.set(content, hash).set(hash, content)
  }

  *#watch(call: RequestCall<'watch'>, { resolved, changes }: Result<'watch'>): Generator<string> {
    for (const [key, versions] of this.#histories) {
      const expected = versions
        .filter(({ commitTs }) => isIn(call, key) && commitTs > call.readTs && commitTs <= resolved)
        .map((version) => {
          const previous = call.previous ? this.#visible(key, version.commitTs - 1n) : undefined
          const row = toRow(key, version)
          return call.keysOnly
            ? { ...withoutValue(row), previous: previous && withoutValue(previous) }
            : { ...row, previous }
        })
      yield* compare(
        changes.filter((change) => change.key === key && change.version <= resolved),
        expected,
      )
    }
  }
}
