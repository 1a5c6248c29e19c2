/**
 * Checks the history of a namespace that switches between strong and eventual mode. A strong read
 * must see every acknowledged write or a later one. Versions must follow real time across mode
 * changes, except between two eventual writes.
 */

import type { Violation } from '../../engine/report.ts'
import type { ModeChangeCall, ModeChangeRead, ModeChangeWrite } from '../workload/history.ts'

export function checkModeChanges(calls: readonly ModeChangeCall[]): Violation[] {
  const violations: Violation[] = []
  const report = (invariant: string, message: string): void => {
    violations.push({ invariant: `mode-change.${invariant}`, message })
  }
  for (const [key, own] of Map.groupBy(calls, (call) => call.key)) {
    const writes = own
      .filter((call) => call.type === 'write')
      .filter((it) => it.status !== 'not-done')
    for (const call of own) {
      if (call.type === 'write') checkOrder(key, call, writes, report)
      else if (call.returnUs !== undefined) checkRead(key, call, writes, report)
    }
    checkCompareAndSet(key, writes, report)
  }
  return violations
}

type Report = (invariant: string, message: string) => void

/** Returns the write with the highest version among those acknowledged before `beforeUs`. */
function latest(writes: readonly ModeChangeWrite[], beforeUs: number): ModeChangeWrite | undefined {
  let top: ModeChangeWrite | undefined
  for (const write of writes) {
    if (write.status === 'open' || (write.returnUs ?? Infinity) >= beforeUs) continue
    if (top === undefined || write.version > top.version) top = write
  }
  return top
}

function checkRead(
  key: string,
  read: ModeChangeRead,
  writes: readonly ModeChangeWrite[],
  report: Report,
): void {
  const { row, mode, client, invokeUs, returnUs = invokeUs } = read
  const top = latest(writes, invokeUs)
  if (row === undefined) {
    if (mode === 'eventual' || top?.value === undefined) return
    const deleted = writes.some(
      (it) =>
        it.value === undefined &&
        it.invokeUs < returnUs &&
        (it.status !== 'done' || it.version >= top.version),
    )
    if (!deleted)
      report('lost', `${client} did not find ${key} after ${formatWrite(top)} was acknowledged`)
    return
  }
  const writer = writes.find(({ value }) => value === row.value)
  if (writer === undefined) {
    report('unwritten', `${client} read ${key} = ${row.value}, which was never written`)
    return
  }
  if (mode === 'eventual' || top === undefined || writer.status !== 'done') return
  if (writer.version < top.version) {
    report(
      'stale',
      `${client} read ${key} = ${formatWrite(writer)} after ${formatWrite(top)} was acknowledged`,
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
  if (write.status === 'open' || write.status === 'not-done') return
  const others = writes.filter(
    ({ mode, status }) => status !== 'twice' && (mode === 'strong' || write.mode === 'strong'),
  )
  const before = latest(others, write.invokeUs)
  if (before === undefined || before.version < write.version) return
  report(
    'order',
    `${key} = ${formatWrite(write)} was invoked after ${formatWrite(before)} was acknowledged`,
  )
}

/** At most one compare-and-set can succeed per expected version. */
function checkCompareAndSet(key: string, writes: readonly ModeChangeWrite[], report: Report): void {
  const done = writes.filter(
    ({ expect, status }) => expect !== undefined && expect !== 0n && status === 'done',
  )
  for (const [expect, twice] of Map.groupBy(done, (write) => write.expect)) {
    if (twice.length < 2) continue
    report(
      'compared',
      `version ${expect} of ${key} was replaced by both ${twice.map(formatWrite).join(' and ')}`,
    )
  }
}

const formatWrite = ({ value, version, mode }: ModeChangeWrite): string =>
  `${value ?? 'nothing'} (${mode}, ${version})`
