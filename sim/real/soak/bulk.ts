/**
 * The load of a soak test that writes to FlareDB as fast as it can, beside the clients of the other
 * services. Its values are large enough for the value files, and it overwrites them again and
 * again, so the disks level off only if those files are collected.
 */

import { retryFor } from '../../../src/cli/smoke/check.ts'
import { connect, type Row, textOf } from '../../../src/client/flaredb/index.ts'
import { DEADLINE_MS, expect, type Load } from './loads.ts'

const PREFIX = 'bulk/'
const PERIOD_US = 100_000_000
const BATCH_ROWS = 250
const VALUE_BYTES = 1024
const WRITERS = 4
/** A long run writes 16 MB in each step, and a short one less. */
const batchesOf = (durationUs: number): number => Math.min(64, Math.ceil(durationUs / 30e6))

/** Each step overwrites all rows, and then checks that a scan finds none of an earlier step. */
export function bulk(endpoints: readonly string[], durationUs: number): Load {
  const client = connect({ endpoints, timeoutMs: DEADLINE_MS })
  const rows = client.namespace()
  const batches = batchesOf(durationUs)
  const valueAt = (key: string): string => `${steps} ${key}`.padEnd(VALUE_BYTES, '.')
  let steps = 0

  async function write(batch: number): Promise<void> {
    const keys = Array.from({ length: BATCH_ROWS }, (_, row) => `${PREFIX}${batch}/${row}`)
    const parts = await rows.batch(keys.map((key) => ({ op: 'put', key, value: valueAt(key) })))
    for (const { error } of parts) if (error !== undefined) throw error
  }

  async function scan(): Promise<Row[]> {
    const found: Row[] = []
    for await (const row of rows.scan({ prefix: PREFIX })) found.push(row)
    return found
  }

  async function finish(): Promise<void> {
    const found = await retryFor(DEADLINE_MS, scan)
    expect('the number of loaded rows', found.length, steps > 0 ? batches * BATCH_ROWS : 0)
    for (const { key, value } of found)
      expect(`the value of ${textOf(key)}`, textOf(value), valueAt(textOf(key)))
  }

  async function step(): Promise<void> {
    steps++
    const pending = Array(batches).keys()
    async function work(): Promise<void> {
      for (const batch of pending) await retryFor(DEADLINE_MS, () => write(batch))
    }
    await Promise.all(Array.from({ length: WRITERS }, work))
    await finish()
  }

  return { invariant: 'flare.load', periodUs: PERIOD_US, step, finish, close: () => client.close() }
}
