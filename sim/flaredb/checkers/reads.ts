/**
 * Checks whatever the calls to strong namespaces have observed, and that they have observed it in
 * real-time order.
 *
 * A read with a timestamp must equal the ledger at that timestamp. A read without one must equal
 * the ledger at *some* timestamp, which is the same for all its keys. That timestamp must not be
 * below the *floor* of any of those keys: the latest state of the key that a call had written or
 * seen before this one began. The checker goes through the calls in the order of their invocations,
 * and gives each the earliest timestamp that fits, which leaves the most room for the calls after
 * it.
 *
 * A failed condition and a range delete are observations too, because each shows that a key had
 * some state during the call.
 */

import type { Violation } from '../../engine/report.ts'
import {
  type ChecksumCall,
  type FlareCall,
  isUndetermined,
  laterOf,
  msOf,
  type RangeDeleteCall,
  type ReadCall,
  type ReadResult,
  type Row,
  resultOf,
} from '../workload/history.ts'
import { endOf } from './anonymous.ts'
import type { Effect } from './effects.ts'
import { type Context, describeRow, finding, isShownAs, quote } from './findings.ts'
import { coveredKeys, problemOfForm } from './pages.ts'

/** A call has shown that a key had reached the state of this timestamp. */
interface Sighting {
  readonly namespace: string
  readonly key: string
  readonly at: bigint
  readonly call: FlareCall
}

type Matches = (row: Row | undefined, at: bigint) => boolean

export function checkReads(context: Context, effects: readonly Effect[]): Violation[] {
  return new ReadChecker(context, effects).run()
}

class ReadChecker {
  readonly #context: Context
  readonly #effects: readonly Effect[]
  /**
   * The transactions by their commit timestamps. Whoever has seen one of their keys must see the
   * others afterwards.
   */
  readonly #transactions: ReadonlyMap<bigint | undefined, Effect[]>
  /** By namespace and key. */
  readonly #floors = new Map<string, Sighting>()
  /** The sightings of the calls that had not returned when the current call began. */
  #pending: Sighting[] = []
  readonly #violations: Violation[] = []
  /** The rows that each hash was returned for, and the reverse. */
  readonly #hashes = new Map<bigint | string, bigint | string>()

  constructor(context: Context, effects: readonly Effect[]) {
    this.#context = context
    this.#effects = effects
    this.#transactions = Map.groupBy(
      effects.filter(({ call }) => call.startTs !== undefined),
      ({ version }) => version,
    )
  }

  run(): Violation[] {
    const reads = this.#context.calls
      .filter(({ type }) => type !== 'write')
      .map((call) => ({ call, effect: undefined }))
    const writes = this.#effects.map((effect) => ({ call: effect.call, effect }))
    for (const { call, effect } of [...reads, ...writes].sort(
      (a, b) => a.call.invokeUs - b.call.invokeUs,
    )) {
      this.#advanceTo(call.invokeUs)
      if (effect !== undefined) this.#checkEffect(effect)
      else if (call.type === 'read' && call.mode === 'strong') this.#checkRead(call)
      else if (call.type === 'delete-range' && call.mode === 'strong') this.#checkRangeDelete(call)
      else if (call.type === 'checksum') this.#checkChecksum(call)
    }
    return this.#violations
  }

  #advanceTo(nowUs: number): void {
    const hasReturned = ({ call }: Sighting): boolean => (call.returnUs as number) < nowUs
    for (const sighting of this.#pending.filter(hasReturned)) {
      const name = `${sighting.namespace} ${sighting.key}`
      if (sighting.at > (this.#floors.get(name)?.at ?? 0n)) this.#floors.set(name, sighting)
    }
    this.#pending = this.#pending.filter((sighting) => !hasReturned(sighting))
  }

  #floorOf(call: FlareCall, namespace: string, key: string): bigint {
    const resets = this.#context.ledger
      .resetsOf(namespace)
      .filter(({ sinceUs }) => sinceUs < call.invokeUs)
    return resets.reduce(
      (floor, { at }) => laterOf(floor, at),
      this.#floors.get(`${namespace} ${key}`)?.at ?? 0n,
    )
  }

  #sight(call: FlareCall, namespace: string, key: string, at: bigint): void {
    const since = this.#context.ledger.unchangedSince(namespace, key, at)
    if (since <= (this.#floors.get(`${namespace} ${key}`)?.at ?? 0n)) return
    const isWritten = ({ mutations }: Effect) =>
      mutations.some(
        (each) => each.namespace === namespace && each.key === key && each.action !== 'lock',
      )
    const others = this.#transactions
      .get(since)
      ?.find(isWritten)
      ?.mutations.filter(({ action }) => action !== 'lock')
    for (const each of others ?? [{ namespace, key }])
      this.#pending.push({ namespace: each.namespace, key: each.key, at: since, call })
  }

  #report(name: string, call: FlareCall, problem: string, namespace: string, key?: string): void {
    this.#violations.push(
      finding(name, call, problem, key, this.#floors.get(`${namespace} ${key}`)?.call),
    )
  }

  /**
   * Whether the ledger is complete for the whole call. Otherwise only weaker checks are possible.
   */
  #isCovered(call: FlareCall, namespace: string): boolean {
    return this.#context.ledger.isComplete(namespace, ...this.#context.bounds.of(call))
  }

  /**
   * Finds the first state of one key during the call that matches, and records that the call has
   * seen it.
   */
  #observe(call: FlareCall, namespace: string, key: string, matches: Matches): boolean {
    const { ledger, bounds } = this.#context
    const at = ledger.earliest(
      namespace,
      key,
      [this.#floorOf(call, namespace, key), bounds.after(call)],
      matches,
    )
    if (at !== undefined) this.#sight(call, namespace, key, at)
    return at !== undefined
  }

  #checkEffect(effect: Effect): void {
    const { call, mutations, status, version } = effect
    if (status === 'refused') this.#checkRefusal(effect)
    if (status !== 'applied') return
    for (const { namespace, key, action } of mutations) {
      if (action === 'lock') continue
      const floor = this.#floorOf(call, namespace, key)
      const { ledger } = this.#context
      if (version === undefined) {
        const isNewDelete: Matches = (_, at) =>
          at > floor && ledger.entryAt(namespace, key, at)?.value === undefined
        if (
          call.mode === 'strong' &&
          this.#isCovered(call, namespace) &&
          !this.#observe(call, namespace, key, isNewDelete)
        )
          this.#report(
            'linearizable',
            call,
            `of ${quote(key)} was acknowledged, but nothing deleted the key's state of ${floor}`,
            namespace,
            key,
          )
        continue
      }
      // The order of two eventual writes depends on clocks. `eventual.ts` checks that.
      const isOrdered =
        call.mode === 'strong' || ledger.entryAt(namespace, key, floor)?.origin === 'strong'
      if (isOrdered && version <= floor)
        this.#report(
          'linearizable',
          call,
          `of ${quote(key)} got version ${version}, although the key had reached ${floor} before`,
          namespace,
          key,
        )
      this.#pending.push({ namespace, key, at: version, call })
    }
  }

  /**
   * A refusal that names the state of a key must be true of that key at some time during the call.
   */
  #checkRefusal({ call, mutations, failure }: Effect): void {
    const { ledger, bounds } = this.#context
    const conditional = mutations.filter(({ expect }) => expect !== undefined)
    if (!conditional.every(({ namespace }) => this.#isCovered(call, namespace))) return
    const { namespace = '', key } = conditional[0] ?? {}
    if (failure?.reason === 'exists') {
      const during = [call.startTs ?? 0n, bounds.after(call)] as const
      const exists = conditional.some(
        (each) =>
          !ledger.isComplete(each.namespace, ...during) ||
          ledger.earliest(each.namespace, each.key, during, (row) => row !== undefined) !==
            undefined,
      )
      if (!exists)
        this.#report(
          'isolation',
          call,
          'failed because a key exists, but none of its inserted keys did',
          namespace,
          key,
        )
    }
    if (failure?.reason !== 'version-mismatch') return
    const hasCurrent: Matches = (row) => (row?.version ?? 0n) === failure.current
    const unmet = conditional.filter(({ expect }) => expect !== failure.current)
    // A batch does not say which of its keys had that version, so it proves nothing about any one
    // of them.
    const isTrue = unmet.some((each) =>
      conditional.length === 1
        ? this.#observe(call, each.namespace, each.key, hasCurrent)
        : ledger.earliest(
            each.namespace,
            each.key,
            [this.#floorOf(call, each.namespace, each.key), bounds.after(call)],
            hasCurrent,
          ) !== undefined,
    )
    if (!isTrue)
      this.#report(
        'linearizable',
        call,
        `found version ${failure.current}, which is no mismatch of a key during the call`,
        namespace,
        key,
      )
  }

  #checkRangeDelete(call: RangeDeleteCall): void {
    const { namespace, range } = call
    if (isUndetermined(call) || !this.#isCovered(call, namespace)) return
    const end = endOf(call)
    for (const key of this.#context.ledger
      .keysIn(namespace, range)
      .filter((each) => end === undefined || each < end)) {
      if (!this.#observe(call, namespace, key, (row) => row === undefined))
        this.#report(
          'linearizable',
          call,
          `did not delete ${quote(key)}, which existed during the whole call`,
          namespace,
          key,
        )
    }
  }

  #checkRead(call: ReadCall): void {
    const result = resultOf(call)
    if (result === undefined) return
    const { ledger } = this.#context
    const problem = problemOfForm(call, result)
    const keys = coveredKeys(ledger.keysIn(call.namespace), call, result)
    if (problem !== undefined) this.#report('snapshot', call, problem, call.namespace)
    else if (call.at !== undefined) this.#checkAt(call, result, keys, call.at)
    else if (this.#isCovered(call, call.namespace))
      for (const snapshot of call.isPaged ? keys.map((key) => [key]) : [keys])
        this.#checkLatest(call, result, snapshot)
  }

  #checkAt(call: ReadCall, { rows }: ReadResult, keys: readonly string[], at: bigint): void {
    const { ledger } = this.#context
    const { namespace, buffered, keysOnly } = call
    if (!ledger.isComplete(namespace, at, at)) return
    const found = new Map(rows.map((row) => [row.key, row]))
    for (const key of keys) {
      const value = buffered?.get(key)
      const own = value === undefined ? undefined : { key, value, version: 0n, expiresMs: 0 }
      const position = ledger.positionOfSnapshot(namespace, key, at, call.invokeUs)
      const expected = buffered?.has(key) ? own : ledger.rowAt(namespace, key, position, at)
      if (!isShownAs(expected, found.get(key), keysOnly)) {
        const problem = `at ${at} found ${describeRow(found.get(key))} for ${quote(key)}, instead of ${describeRow(expected)}`
        this.#violations.push(finding('snapshot', call, problem, key))
        return
      }
      if (!buffered?.has(key)) this.#sight(call, namespace, key, position)
    }
  }

  /** Raises the timestamp until all keys fit it at once. */
  #checkLatest(call: ReadCall, { rows }: ReadResult, keys: readonly string[]): void {
    const { ledger, bounds } = this.#context
    const { namespace, keysOnly } = call
    const to = bounds.after(call)
    const rowOf = (key: string) => rows.find((row) => row.key === key)
    const earliestFor = (key: string, from: bigint) =>
      ledger.earliest(namespace, key, [from, to], (row) => isShownAs(row, rowOf(key), keysOnly))
    let at = 0n
    let latestKey = ''
    for (let isStable = false; !isStable; ) {
      isStable = true
      for (const key of keys) {
        const floor = this.#floorOf(call, namespace, key)
        const fits = earliestFor(key, laterOf(at, floor))
        if (fits === undefined) {
          const found = `found ${describeRow(rowOf(key))} for ${quote(key)}`
          if (earliestFor(key, floor) === undefined)
            this.#report(
              'linearizable',
              call,
              `${found}, which it did not hold during the call; it had reached ${describeRow(ledger.rowAt(namespace, key, floor))}`,
              namespace,
              key,
            )
          else
            this.#report(
              'snapshot',
              call,
              `is no snapshot: it ${found}, which had changed by ${at}, and yet saw ${quote(latestKey)} as of that time`,
              namespace,
              key,
            )
          return
        }
        if (fits > at) [at, latestKey, isStable] = [fits, key, false]
      }
    }
    for (const key of keys) this.#sight(call, namespace, key, at)
    const late = keys.map(rowOf).find((row) => row && hasLongExpired(this.#context, call, row))
    if (late)
      this.#report(
        'expiry',
        call,
        `found ${describeRow(late)} for ${quote(late.key)}, long after that time`,
        namespace,
        late.key,
      )
  }

  #checkChecksum(call: ChecksumCall): void {
    const { ledger } = this.#context
    const { namespace, range } = call
    const sum = resultOf(call)
    if (sum === undefined || !ledger.isComplete(namespace, sum.at, sum.at)) return
    const rows = ledger.keysIn(namespace, range).flatMap((key) => {
      const position = ledger.positionOfSnapshot(namespace, key, sum.at, call.returnUs as number)
      return ledger.rowAt(namespace, key, position, sum.at) ?? []
    })
    const bytes = rows.reduce((total, { key, value }) => total + key.length + value.length, 0)
    const content = rows.map(({ key, version }) => `${key} ${version}`).join()
    const report = (problem: string) =>
      this.#report('snapshot', call, `at ${sum.at} ${problem}`, namespace)
    if (sum.at !== (call.at ?? sum.at)) report(`was asked for the timestamp ${call.at}`)
    else if (sum.rows !== rows.length || sum.bytes !== bytes)
      report(
        `counted ${sum.rows} rows of ${sum.bytes} bytes, instead of ${rows.length} of ${bytes}`,
      )
    else if ((this.#hashes.get(content) ?? sum.hash) !== sum.hash)
      report('has another hash than the same rows had before')
    else if ((this.#hashes.get(sum.hash) ?? content) !== content)
      report('has the hash that other rows had before')
    this.#hashes.set(content, sum.hash).set(sum.hash, content)
  }
}

/**
 * A region or a replica may judge expiry by its own estimate of cluster time, so it can be late by
 * the error of the clocks.
 */
export function hasLongExpired(
  { bounds, clockErrorMs }: Context,
  call: FlareCall,
  { expiresMs }: Row,
): boolean {
  return (
    clockErrorMs !== undefined &&
    !!expiresMs &&
    expiresMs + clockErrorMs < msOf(bounds.before(call))
  )
}
