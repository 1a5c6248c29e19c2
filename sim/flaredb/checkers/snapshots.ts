/**
 * Checks snapshot reads against the committed versions, the order and completeness of scans, the
 * bank invariant, and the rejection of stale epochs.
 */

import type { VersionObserver } from '../../engine/checkers/regions/version-observer.ts'
import { shownBy, type Violation } from '../../engine/report.ts'
import type { FlareCall, ObservedRow, ReadCall } from '../workload/history.ts'
import { balanceIn, type KeySpace, OPENING_BALANCE } from '../workload/keys.ts'

export function checkSnapshots(
  calls: readonly FlareCall[],
  keys: KeySpace,
  versions: VersionObserver,
): Violation[] {
  const violations: Violation[] = []
  for (const call of calls) {
    if (call.type === 'txn') {
      const { startTs, reads, readKeys } = call
      report(call, checkSnapshot(startTs, readKeys, reads, versions), violations)
    } else if ((call.type === 'get' || call.type === 'scan') && call.rows !== undefined) {
      const requested = call.type === 'get' ? call.keys : versions.keys()
      const { readTs, rows } = call
      if (readTs !== undefined)
        report(call, checkSnapshot(readTs, requested, rows, versions), violations)
      if (call.type === 'scan') report(call, checkScan(call, rows, keys), violations)
    }
  }
  return violations
}

/** Checks that the total balance is unchanged at every commit timestamp. */
export function checkBank({ accounts }: KeySpace, versions: VersionObserver): Violation[] {
  const total = accounts.length * OPENING_BALANCE
  const commits = new Set(
    accounts.flatMap((key) => versions.historyOf(key).map(({ commitTs }) => commitTs)),
  )
  for (const readTs of [...commits].sort((a, b) => (a < b ? -1 : 1))) {
    const values = accounts.map((key) => versions.at(key, readTs)?.value ?? '0 ')
    const sum = values.reduce((all, value) => all + balanceIn(value), 0)
    if (sum === total) continue
    const message = `the total balance at ${readTs} is ${sum}, expected ${total}`
    return [{ invariant: 'flare.bank', message, keys: accounts }]
  }
  return []
}

export function checkSnapshot(
  readTs: bigint,
  keys: readonly string[],
  rows: readonly ObservedRow[],
  versions: VersionObserver,
): string | undefined {
  for (const key of keys) {
    const row = rows.find((each) => each.key === key)
    const expected = versions.at(key, readTs)
    const version = expected?.value === undefined ? undefined : expected.commitTs
    if (row?.version !== version || row?.value !== expected?.value) {
      const actual = row === undefined ? 'nothing' : `${row.value} at ${row.version}`
      return `reading ${key} at ${readTs} returned ${actual}, expected ${expected?.value} at ${expected?.commitTs}`
    }
  }
  return undefined
}

function checkScan(
  call: ReadCall,
  rows: readonly ObservedRow[],
  { staticKeys }: KeySpace,
): string | undefined {
  const names = rows.map(({ key }) => key)
  const ordered = call.reverse ? names.toReversed() : names
  const unorderedIndex = ordered.findIndex((key, i) => i > 0 && key <= (ordered[i - 1] as string))
  if (unorderedIndex > 0)
    return `a scan returned ${ordered[unorderedIndex]} after ${ordered[unorderedIndex - 1]}`
  const missing = staticKeys.find((key) => !names.includes(key))
  return missing === undefined ? undefined : `a scan missed the static key ${missing}`
}

function report(call: FlareCall, message: string | undefined, violations: Violation[]): void {
  if (message === undefined) return
  violations.push({
    invariant: 'flare.snapshot',
    message: `${call.client}: ${message}`,
    ...shownBy(call),
  })
}

/** G4: a region rejects requests whose epoch was already stale when they were sent. */
export function checkStale(calls: readonly FlareCall[]): Violation[] {
  return calls.flatMap((call) => {
    if (call.type !== 'stale' || !call.accepted) return []
    const { region, version } = call
    const message = `region ${region} accepted a write with stale epoch version ${version}`
    return [{ invariant: 'region.G4', message, ...shownBy(call) }]
  })
}
