/**
 * Checks the history of a namespace that switches between strong and eventual mode. A strong read
 * must see every acknowledged write or a later one. Versions must follow real time across mode
 * changes, except between two eventual writes.
 */

import { shownBy, type Violation } from '../../engine/report.ts'
import type { ModeChangeCall, ModeChangeRead, ModeChangeWrite } from '../workload/history.ts'

export function checkModeChanges(calls: readonly ModeChangeCall[]): Violation[] {
  const violations: Violation[] = []
  const report: Report = (invariant, message, ...involved) => {
    violations.push({ invariant: `mode-change.${invariant}`, message, ...shownBy(...involved) })
  }
  for (const [key, keyCalls] of Map.groupBy(calls, (call) => call.key)) {
    const writes = keyCalls
      .filter((call) => call.type === 'write')
      .filter((write) => write.status !== 'rejected')
    for (const call of keyCalls) {
      if (call.type === 'write') checkOrder(key, call, writes, report)
      else if (call.returnUs !== undefined) checkRead(key, call, writes, report)
    }
    checkCompareAndSet(key, writes, report)
  }
  return violations
}

type Report = (invariant: string, message: string, ...involved: ModeChangeCall[]) => void

/** Returns the write with the highest version among those acknowledged before `beforeUs`. */
function latest(writes: readonly ModeChangeWrite[], beforeUs: number): ModeChangeWrite | undefined {
  let newest: ModeChangeWrite | undefined
  for (const write of writes) {
    if (write.status === 'indeterminate' || (write.returnUs ?? Infinity) >= beforeUs) continue
    if (newest === undefined || write.version > newest.version) newest = write
  }
  return newest
}

function checkRead(
  key: string,
  read: ModeChangeRead,
  writes: readonly ModeChangeWrite[],
  report: Report,
): void {
  const { row, mode, client, invokeUs, returnUs = invokeUs } = read
  const newest = latest(writes, invokeUs)
  if (row === undefined) {
    if (mode === 'eventual' || newest?.value === undefined) return
    const deleted = writes.some(
      (write) =>
        write.value === undefined &&
        write.invokeUs < returnUs &&
        (write.status !== 'applied' || write.version >= newest.version),
    )
    if (!deleted)
      report(
        'lost',
        `${client} did not find ${key} after ${formatWrite(newest)} was acknowledged`,
        read,
        newest,
      )
    return
  }
  const writer = writes.find(({ value }) => value === row.value)
  if (writer === undefined) {
    report('unwritten', `${client} read ${key} = ${row.value}, which was never written`, read)
    return
  }
  if (mode === 'eventual' || newest === undefined || writer.status !== 'applied') return
  if (writer.version < newest.version) {
    report(
      'stale',
      `${client} read ${key} = ${formatWrite(writer)} after ${formatWrite(newest)} was acknowledged`,
      read,
      newest,
    )
  }
}

/** Version order must follow real time, unless both writes are eventual. */
function checkOrder(
  key: string,
  write: ModeChangeWrite,
  writes: readonly ModeChangeWrite[],
  report: Report,
): void {
  if (write.status === 'indeterminate' || write.status === 'rejected') return
  const others = writes.filter(
    ({ mode, status }) =>
      status !== 'maybe-duplicated' && (mode === 'strong' || write.mode === 'strong'),
  )
  const before = latest(others, write.invokeUs)
  if (before === undefined || before.version < write.version) return
  report(
    'order',
    `${key} = ${formatWrite(write)} was invoked after ${formatWrite(before)} was acknowledged`,
    write,
    before,
  )
}

/** At most one compare-and-set can succeed per expected version. */
function checkCompareAndSet(key: string, writes: readonly ModeChangeWrite[], report: Report): void {
  const applied = writes.filter(
    ({ expect, status }) => expect !== undefined && expect !== 0n && status === 'applied',
  )
  for (const [expect, successes] of Map.groupBy(applied, (write) => write.expect)) {
    if (successes.length < 2) continue
    report(
      'compared',
      `version ${expect} of ${key} was replaced by both ${successes.map(formatWrite).join(' and ')}`,
      ...successes,
    )
  }
}

const formatWrite = ({ value, version, mode }: ModeChangeWrite): string =>
  `${value ?? 'a deletion'} (${mode}, ${version})`
