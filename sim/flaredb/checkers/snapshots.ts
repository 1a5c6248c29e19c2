/**
 * Checks snapshot reads against the committed versions, the order and completeness of scans, the
 * bank invariant, and the rejection of stale epochs.
 */

import type { Violation } from '../../engine/report.ts'
import type { FlareCall, ObservedRow, ReadCall } from '../workload/history.ts'
import { balanceIn, type KeySpace, OPENING_BALANCE } from '../workload/keys.ts'
import type { VersionObserver } from './version-observer.ts'

export function checkSnapshots(
  calls: readonly FlareCall[],
  keys: KeySpace,
  versions: VersionObserver,
): Violation[] {
  const violations: Violation[] = []
  for (const call of calls) {
    if (call.type === 'txn') {
      const { start, reads, readKeys } = call
      report(call, checkSnapshot(start, readKeys, reads, versions), violations)
    } else if ((call.type === 'get' || call.type === 'scan') && call.rows !== undefined) {
      const requested = call.type === 'get' ? call.keys : versions.keys()
      const { at, rows } = call
      if (at !== undefined) report(call, checkSnapshot(at, requested, rows, versions), violations)
      if (call.type === 'scan') report(call, checkScan(call, rows, keys), violations)
    }
  }
  return violations
}

/** Checks that the total balance is unchanged at every commit timestamp. */
export function checkBank({ accounts }: KeySpace, versions: VersionObserver): Violation[] {
  const total = accounts.length * OPENING_BALANCE
  const commits = new Set(accounts.flatMap((key) => versions.of(key).map(({ commit }) => commit)))
  for (const readTs of [...commits].sort((a, b) => (a < b ? -1 : 1))) {
    const values = accounts.map((key) => versions.at(key, readTs)?.value ?? '0 ')
    const sum = values.reduce((all, value) => all + balanceIn(value), 0)
    if (sum === total) continue
    const message = `the total balance at ${readTs} is ${sum}, expected ${total}`
    return [{ invariant: 'flare.bank', message }]
  }
  return []
}

function checkSnapshot(
  at: bigint,
  keys: readonly string[],
  rows: readonly ObservedRow[],
  versions: VersionObserver,
): string | undefined {
  for (const key of keys) {
    const row = rows.find((each) => each.key === key)
    const expected = versions.at(key, at)
    const version = expected?.value === undefined ? undefined : expected.commit
    if (row?.version !== version || row?.value !== expected?.value) {
      const actual = row === undefined ? 'nothing' : `${row.value} at ${row.version}`
      return `reading ${key} at ${at} returned ${actual}, expected ${expected?.value} at ${expected?.commit}`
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
  const wrong = ordered.findIndex((key, i) => i > 0 && key <= (ordered[i - 1] as string))
  if (wrong > 0) return `a scan returned ${ordered[wrong]} after ${ordered[wrong - 1]}`
  const missing = staticKeys.find((key) => !names.includes(key))
  return missing === undefined ? undefined : `a scan missed the static key ${missing}`
}

function report(call: FlareCall, message: string | undefined, violations: Violation[]): void {
  if (message === undefined) return
  violations.push({
    invariant: 'flare.snapshot',
    message: `${call.client}: ${message}`,
    ...(call.returnUs === undefined ? {} : { atUs: call.returnUs }),
  })
}

/** G4: a region rejects requests whose epoch was already stale when they were sent. */
export function checkStale(calls: readonly FlareCall[]): Violation[] {
  return calls.flatMap((call) => {
    if (call.type !== 'stale' || !call.done) return []
    const { region, version } = call
    const message = `region ${region} accepted a write with stale epoch version ${version}`
    return [{ invariant: 'region.G4', message, atUs: call.invokeUs }]
  })
}
