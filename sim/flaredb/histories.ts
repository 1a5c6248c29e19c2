/**
 * Exports the calls of a FlareDB run: one register for each key that is written outside transactions, and the
 * transactions that append to lists, in the terms of Elle's `list-append`. See `sim/engine/jepsen.ts`.
 */

import type { RegisterCall } from '../engine/checkers/register-search.ts'
import { type ExportedHistory, type Operation, registerHistories } from '../engine/jepsen.ts'
import { type FlareCall, isIndeterminate, type TxnCall } from './workload/history.ts'
import { elementsIn, keySpace } from './workload/keys.ts'

export function flareHistories(calls: readonly FlareCall[], keys: number): ExportedHistory[] {
  const registers = keySpace(keys)
    .registers.map((key) => [key, calls.flatMap((call) => callsOn(key, call))] as const)
    .filter(([, own]) => own.length > 0)
  const appends = calls
    .filter((call) => call.type === 'txn')
    .filter((call) => call.workload === 'append')
  const lists = { path: ['transactions', 'list-append'] as const, operations: listAppends(appends) }
  return [...registerHistories('flaredb', registers), ...(appends.length > 0 ? [lists] : [])]
}

/**
 * Translates a call into its read or write of the register `key`, if it has one. A register has neither versions nor
 * transactions, so a compare-and-set or a transaction becomes a plain write, unless it has certainly failed.
 */
function callsOn(key: string, call: FlareCall): RegisterCall[] {
  const { invokeUs, returnUs } = call
  if (call.type === 'write' || call.type === 'txn') {
    const write = (call.type === 'txn' ? call.writes : [call]).find((each) => each.key === key)
    if (write === undefined) return []
    const action = { type: 'write', value: write.value } as const
    if (isIndeterminate(call)) return [{ invokeUs, returnUs: undefined, action }]
    const isWritten = call.outcome && ('version' in call.outcome || 'commitTs' in call.outcome)
    return isWritten ? [{ invokeUs, returnUs, action }] : []
  }
  if (call.type !== 'get' || call.readTs !== undefined || !call.keys.includes(key)) return []
  const value = call.rows?.find((row) => row.key === key)?.value
  return call.rows ? [{ invokeUs, returnUs, action: { type: 'read', value } }] : []
}

/** Keys and elements become integers, as in Jepsen's own workloads. A transaction reads all its keys before it appends. */
function listAppends(calls: readonly TxnCall[]): Operation[] {
  const numbers = new Map<string, number>()
  const numberOf = (text: string): number => {
    if (!numbers.has(text)) numbers.set(text, numbers.size)
    return numbers.get(text) as number
  }
  return calls.map((call) => {
    const { invokeUs, returnUs, outcome, readKeys, reads } = call
    const appends = call.appends.map(({ key, element }) => [
      'append',
      numberOf(key),
      numberOf(element),
    ])
    const listAt = (key: string) => elementsIn(reads.find((row) => row.key === key)?.value)
    const isCommitted = outcome !== undefined && 'commitTs' in outcome
    return {
      ...{ f: 'txn', invokeUs, returnUs },
      outcome: isCommitted ? 'ok' : isIndeterminate(call) ? 'info' : 'fail',
      input: [...readKeys.map((key) => ['r', numberOf(key), undefined]), ...appends],
      output: [
        ...readKeys.map((key) => ['r', numberOf(key), listAt(key).map(numberOf)]),
        ...appends,
      ],
    }
  })
}
