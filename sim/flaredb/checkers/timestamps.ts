/**
 * Checks the timestamp oracle across all nodes and leaders. T1: timestamps are unique. T2: they
 * increase in real-time order.
 */

import { shownBy, type Violation } from '../../engine/report.ts'

export interface TimestampCall {
  readonly client?: string
  readonly node: string
  readonly invokeUs: number
  /** Undefined if the call failed or never returned. */
  returnUs: number | undefined
  first: bigint
  count: number
}

export function checkTimestamps(calls: readonly TimestampCall[]): Violation[] {
  const completed = calls.filter(({ returnUs }) => returnUs !== undefined)
  return [...checkUnique(completed), ...checkOrder(completed)]
}

function checkUnique(completed: readonly TimestampCall[]): Violation[] {
  const byFirst = completed.toSorted((a, b) => compare(a.first, b.first))
  return byFirst.slice(1).flatMap((call, i) => {
    const before = byFirst[i] as TimestampCall
    return before.first + BigInt(before.count) <= call.first
      ? []
      : [violation('T1', `${formatCall(before)} overlaps ${formatCall(call)}`, call, before)]
  })
}

/** Compares each call with the highest timestamp returned before its invocation. */
function checkOrder(completed: readonly TimestampCall[]): Violation[] {
  const byReturn = completed.toSorted((a, b) => (a.returnUs ?? 0) - (b.returnUs ?? 0))
  const violations: Violation[] = []
  let highest: TimestampCall | undefined
  let next = 0
  for (const call of completed.toSorted((a, b) => a.invokeUs - b.invokeUs)) {
    for (; next < byReturn.length; next++) {
      const earlier = byReturn[next] as TimestampCall
      if ((earlier.returnUs ?? 0) >= call.invokeUs) break
      if (highest === undefined || earlier.first > highest.first) highest = earlier
    }
    if (highest !== undefined && call.first <= highest.first) {
      violations.push(
        violation(
          'T2',
          `${formatCall(call)} was requested after ${formatCall(highest)} returned`,
          call,
          highest,
        ),
      )
    }
  }
  return violations
}

const formatCall = ({ node, first, count, invokeUs, returnUs }: TimestampCall): string =>
  `${count} timestamps from ${first} on ${node} (${invokeUs} to ${returnUs} µs)`

const violation = (invariant: string, message: string, ...calls: TimestampCall[]): Violation => ({
  invariant,
  message,
  ...shownBy(...calls.map((call) => ({ client: call.node, ...call }))),
})

const compare = (a: bigint, b: bigint): number => (a < b ? -1 : a > b ? 1 : 0)
