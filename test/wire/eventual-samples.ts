/** At least one message of every kind that concerns eventual regions, with every variant of what they carry. */

import { EMPTY } from '../../src/base/bytes.ts'
import type { RegionMode, ReplicaWord, Stamp } from '../../src/core/eventual/types.ts'
import { timestamp } from '../../src/core/region/types.ts'
import type { EventualMessage } from '../../src/wire/messages/eventual.ts'

const key = Uint8Array.of(1, 2, 3)
const value = new Uint8Array(300).fill(7)
const epoch = { version: 3, confVer: 4 }
const at = timestamp((1_700_000_000_000n << 16n) | 5n)
const none = undefined
const stamp: Stamp = { ms: 1_700_000_000_000, counter: 65_535, writer: 2 ** 48 - 1 }
const mode: RegionMode = { mode: 'eventual', epoch: 3, sealed: true }
const word: ReplicaWord = { life: 2 ** 52, writes: 9, clockMs: 8, synced: true, horizonMs: 7, mode }

export const EVENTUAL_SAMPLES: readonly EventualMessage[] = [
  {
    kind: 'eventual.write',
    epoch,
    ops: [
      { key, action: 'put', value, ttlMs: 1000, expiryMs: 7 },
      { key: EMPTY, action: 'delete', value: EMPTY, ttlMs: 0, expiryMs: undefined },
    ],
    after: at,
    look: true,
  },
  { kind: 'eventual.write', epoch, ops: [], after: none, look: false },
  { kind: 'eventual.written', version: at, existed: [true, false] },
  { kind: 'eventual.read', epoch, query: { op: 'get', keys: [key, EMPTY] } },
  {
    kind: 'eventual.read',
    epoch,
    query: { op: 'scan', from: EMPTY, to: key, limit: 10, reverse: true, keysOnly: false },
  },
  { kind: 'eventual.read', epoch, query: { op: 'checksum', from: EMPTY, to: EMPTY } },
  {
    kind: 'eventual.read-done',
    answer: { op: 'get', rows: [{ key, value, version: at, expiryMs: 7 }], looked: 2 },
  },
  { kind: 'eventual.push', block: value, onward: true },
  { kind: 'eventual.pushed' },
  { kind: 'eventual.unfit', reason: 'range' },
  { kind: 'eventual.unfit', reason: 'future' },
  { kind: 'eventual.unfit', reason: 'not-ready' },
  { kind: 'eventual.unfit', reason: 'mode' },
  { kind: 'eventual.begin', from: EMPTY, to: key, word },
  { kind: 'eventual.begun', word },
  {
    kind: 'eventual.compare',
    ranges: [{ from: EMPTY, to: key, rows: 1, hash: 2n ** 64n - 1n }],
    horizonMs: 5,
  },
  {
    kind: 'eventual.compared',
    differ: [{ range: 0, marks: [{ key, stamp, checksum: 2 ** 32 - 1 }] }],
    through: key,
  },
  { kind: 'eventual.compared', differ: [], through: none },
  { kind: 'eventual.fetch', keys: [key] },
  { kind: 'eventual.rows', block: value, looked: 1 },
  { kind: 'eventual.ended', life: 1, writes: 2, moved: 0, word },
  { kind: 'eventual.flush' },
]
