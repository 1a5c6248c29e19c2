/** `flaredb txn`: runs reads and writes as one transaction. */

import type { Command } from 'commander'
import { Conflict, type Row, type TxnNamespace } from '../../client/flaredb/index.ts'
import { type JsonLine, jsonLines } from './json-lines.ts'
import { columnsOf, ROW_COLUMNS, rowOf } from './kv.ts'
import { type Session, withSession } from './run.ts'

const OPERATIONS = ['get', 'put', 'insert', 'delete', 'lock'] as const

interface Step {
  readonly op: (typeof OPERATIONS)[number]
  readonly key: Uint8Array
  readonly value: Uint8Array | undefined
  /** The version that the key must have; 0n if it must not exist. */
  readonly expect: bigint | undefined
  readonly line: number
}

export function addTxnCommand(flare: Command): void {
  flare
    .command('txn')
    .description('Run get, put, insert, delete and lock operations in one transaction')
    .argument('[file]', 'JSON lines, such as {"op":"put","key":"a","value":"1","expect":"0"}', '-')
    .action(withSession(txn))
}

async function txn({ db, namespace, out }: Session, file: string) {
  const steps: Step[] = []
  for await (const line of jsonLines(file, ['op', 'expect'])) steps.push(parseStep(line))
  const { value: rows, version } = await db.transact(async (transaction) => {
    const scoped = transaction.namespace(namespace.name)
    const found: Row[] = []
    for (const step of steps) found.push(...(await runStep(step, scoped)))
    return found
  })
  if (out.json) out.line({ version, rows: rows.map(rowOf) })
  else {
    if (rows.length > 0) {
      out.table(
        ROW_COLUMNS,
        rows.map((row) => columnsOf(row, out)),
      )
    }
    out.print(`version ${version}`)
  }
}

/** Runs a step and returns the rows it read. A version mismatch aborts the transaction. */
async function runStep(step: Step, scoped: TxnNamespace): Promise<readonly Row[]> {
  const { op, key, value, expect } = step
  const row = op === 'get' || expect !== undefined ? await scoped.get(key) : undefined
  if (expect !== undefined) {
    const version = row?.version ?? 0n
    if (version !== expect) {
      throw new Conflict('conflict', `line ${step.line}: the version is ${version}, not ${expect}`)
    }
    // The lock makes the commit fail if the key changes after this comparison.
    scoped.lock(key)
  }
  if (op === 'get') return row === undefined ? [] : [row]
  if (op === 'delete') scoped.delete(key)
  else if (op === 'lock') scoped.lock(key)
  else scoped[op](key, value as Uint8Array)
  return []
}

const parseStep = (line: JsonLine): Step => ({
  op: line.operation(OPERATIONS, ['put', 'insert']),
  key: line.key,
  value: line.value,
  expect: line.expect(),
  line: line.position.line,
})
