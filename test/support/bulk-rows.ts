/** Loads FlareDB with rows of 1 kB whose values follow from their keys, and checks them later. */

import assert from 'node:assert/strict'
import { createHash } from 'node:crypto'
import { type Namespace, textOf } from '../../src/client/flaredb/index.ts'
import { until } from './cluster.ts'

export const BATCH_ROWS = 250
const PATIENCE_MS = 180_000

/** Returns hexadecimal text, which LevelDB cannot compress. */
const digestOf = (text: string, length: number): string =>
  createHash('shake128', { outputLength: length / 2 })
    .update(text)
    .digest('hex')

const valueFor = (key: string): string => digestOf(key, 1024)

/** Writes a batch until all its parts are acknowledged. Repeating a part changes no value. */
export function writeBatch(namespace: Namespace, batch: number): Promise<void> {
  const prefix = digestOf(String(batch), 32)
  const ops = Array.from({ length: BATCH_ROWS }, (_, row) => {
    const key = `${prefix}/${row}`
    return { op: 'put', key, value: valueFor(key) } as const
  })
  let failure: unknown
  return until(
    PATIENCE_MS,
    () => `batch ${batch} failed: ${failure}`,
    async () => {
      const parts = await namespace.batch(ops).catch((error) => [{ error }])
      failure = parts.find(({ error }) => error !== undefined)?.error
      return failure === undefined
    },
  )
}

/** Reads the whole namespace, which must have the rows of this many different batches. */
export async function checkBatches(namespace: Namespace, batches: number): Promise<void> {
  let rows = 0
  for await (const { key, value } of namespace.scan({ timeoutMs: PATIENCE_MS })) {
    assert.equal(textOf(value), valueFor(textOf(key)))
    rows++
  }
  assert.equal(rows, batches * BATCH_ROWS)
}
