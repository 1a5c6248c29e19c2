/**
 * A namespace that went from one mode to the other and back, by what its clients were told. What was acknowledged is
 * there afterwards, or something later is: in a strong phase at once, at the end everywhere. Versions tell what is later,
 * across the changes too; of two eventual writes no order is demanded but theirs.
 */

import type {
  TurningCall,
  TurningRead,
  TurningWrite,
} from '../workload/turning-history.ts'
import type { Finding } from '../../engine/checkers/violation.ts'

export function checkTurning(calls: readonly TurningCall[]): Finding[] {
  const findings: Finding[] = []
  const say = (promise: string, sentence: string): void => {
    findings.push({ promise: `turning.${promise}`, sentence })
  }
  for (const [key, own] of Map.groupBy(calls, (call) => call.key)) {
    const writes = own
      .filter((call) => call.type === 'write')
      .filter((it) => it.fate !== 'not-done')
    for (const call of own) {
      if (call.type === 'write') checkOrder(key, call, writes, say)
      else if (call.returnUs !== undefined) checkRead(key, call, writes, say)
    }
    checkCompared(key, writes, say)
  }
  return findings
}

type Say = (promise: string, sentence: string) => void

/** The latest of those that had been answered before. */
function latest(writes: readonly TurningWrite[], beforeUs: number): TurningWrite | undefined {
  let top: TurningWrite | undefined
  for (const write of writes) {
    if (write.fate === 'open' || (write.returnUs ?? Infinity) >= beforeUs) continue
    if (top === undefined || write.version > top.version) top = write
  }
  return top
}

function checkRead(
  key: string,
  read: TurningRead,
  writes: readonly TurningWrite[],
  say: Say,
): void {
  const { row, mode, client, invokeUs, returnUs = invokeUs } = read
  const top = latest(writes, invokeUs)
  if (row === undefined) {
    if (mode === 'eventual' || top?.value === undefined) return
    const gone = writes.some(
      (it) =>
        it.value === undefined &&
        it.invokeUs < returnUs &&
        (it.fate !== 'done' || it.version >= top.version),
    )
    if (!gone) say('lost', `${client} found no ${key} after ${told(top)} was answered`)
    return
  }
  const writer = writes.find(({ value }) => value === row.value)
  if (writer === undefined) {
    say('unwritten', `${client} read ${key} = ${row.value}, which nobody wrote`)
    return
  }
  if (mode === 'eventual' || top === undefined || writer.fate !== 'done') return
  if (writer.version < top.version) {
    say('stale', `${client} read ${key} = ${told(writer)} after ${told(top)} was answered`)
  }
}

/** Later in time is later in version, but between replicas of an eventual phase. */
function checkOrder(
  key: string,
  write: TurningWrite,
  writes: readonly TurningWrite[],
  say: Say,
): void {
  if (write.fate === 'open' || write.fate === 'not-done') return
  const others = writes.filter(
    ({ mode, fate }) => fate !== 'twice' && (mode === 'strong' || write.mode === 'strong'),
  )
  const before = latest(others, write.invokeUs)
  if (before === undefined || before.version < write.version) return
  say('order', `${key} = ${told(write)} was written after ${told(before)} had been answered`)
}

/** A version that was expected is replaced once. */
function checkCompared(key: string, writes: readonly TurningWrite[], say: Say): void {
  const done = writes.filter(
    ({ expect, fate }) => expect !== undefined && expect !== 0n && fate === 'done',
  )
  for (const [expect, twice] of Map.groupBy(done, (write) => write.expect)) {
    if (twice.length < 2) continue
    say('compared', `${key} at ${expect} was swapped for ${twice.map(told).join(' and ')}`)
  }
}

const told = ({ value, version, mode }: TurningWrite): string =>
  `${value ?? 'nothing'} (${mode}, ${version})`
