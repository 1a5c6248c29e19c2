/** Samples for the schemas that no combinator built. */

import assert from 'node:assert/strict'
import { entries, key, value } from './values.ts'

const scalars = { text: 'a', number: -1.5, flag: true }

/** By the end of the schema's path. */
const SAMPLES: Readonly<Record<string, unknown>> = {
  'append.entries': entries,
  'get.rows': [{ key, value, version: 1n, expiryMs: 2 }],
  'push-rows.rows': [[key, value]],
  'fetch-rows.reply.rows': [[key, value]],
  ops: [
    { key, action: 'put', value, ttlMs: 1, expect: 2n, expiryMs: 3 },
    { key, action: 'put', value, ttlMs: 4, expect: undefined },
    { key, action: 'delete', value: new Uint8Array(), ttlMs: 0, expect: 5n },
  ],
  error: { reason: 'undetermined' },
  resource: { kind: 'key', id: 'a', org: 'b' },
  labels: { tier: 'gold' },
  attributes: scalars,
  'attributes.1': 'a',
  details: scalars,
  'details.1': 'a',
}

export function handWrittenSample(path: string): unknown {
  const suffix = Object.keys(SAMPLES).find((end) => `.${path}`.endsWith(`.${end}`))
  return SAMPLES[suffix ?? assert.fail(`add a sample for the hand-written schema at ${path}`)]
}
