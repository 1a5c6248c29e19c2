/** Arbitrary commands for a region, over so few keys, timestamps and sessions that they collide. */

import fc from 'fast-check'
import { EMPTY } from '../../../../src/base/bytes.ts'
import {
  namespaceId,
  type RegionCommand,
  timestamp,
} from '../../../../src/core/flaredb/region/types.ts'
import { bytesOf } from './region-bed.ts'

const MAX = Number.MAX_SAFE_INTEGER

export const key = fc.constantFrom('\0', 'a', 'a\0', 'b', 'c').map(bytesOf)
const bound = fc.oneof(key, fc.constant(EMPTY))
const keys = fc.uniqueArray(key, { minLength: 1, maxLength: 3, selector: String })
export const value = fc.constantFrom('', 'x', 'y').map(bytesOf)
export const ttlMs = fc.constantFrom(0, 0, 1, 3000, 2 ** 40)

/** Around those of `RegionBed`'s oracle, which starts at 1000 ms. */
const stamp = fc
  .oneof(
    { weight: 8, arbitrary: fc.bigInt(0n, 8n).map((n) => (1000n << 16n) + n) },
    fc.constantFrom(0n, 1n, 1002n << 16n, 9000n << 16n),
  )
  .map(timestamp)

const mark = fc.record({
  session: stamp,
  sequence: fc.constantFrom(0, 1, 2, MAX),
  ackedBelow: fc.constantFrom(0, 0, 2, MAX),
})

const eachKey = <T>(rest: fc.Arbitrary<T>) =>
  fc
    .tuple(keys, fc.array(rest, { minLength: 3, maxLength: 3 }))
    .map(([some, rests]) => some.map((key, i) => ({ ...(rests[i] as T), key })))

const limit = fc.constantFrom(1, 2, 1000)

export const regionCommand: fc.Arbitrary<RegionCommand> = fc.oneof(
  fc.record({
    op: fc.constant('write'),
    ops: eachKey(
      fc.record({
        action: fc.constantFrom('put', 'delete'),
        value,
        ttlMs,
        expect: fc.oneof({ weight: 4, arbitrary: fc.constant(undefined) }, stamp),
      }),
    ),
    idempotencyKeys: fc.array(mark, { maxLength: 2 }),
  }),
  fc.record({ op: fc.constant('delete-range'), from: bound, to: bound, limit }),
  fc.record({
    op: fc.constant('prewrite'),
    startTs: stamp,
    primary: key,
    primaryNamespace: fc.constant(namespaceId(3)),
    ttlMs: fc.constantFrom(0, 3000, MAX),
    mutations: eachKey(
      fc.record({ action: fc.constantFrom('put', 'insert', 'delete', 'lock'), value }),
    ),
    onePhase: fc.boolean(),
  }),
  fc.record({ op: fc.constant('commit'), startTs: stamp, commitTs: stamp, keys }),
  fc.record({ op: fc.constant('rollback'), startTs: stamp, keys }),
  fc.record({
    op: fc.constant('check-txn'),
    primary: key,
    startTs: stamp,
    now: stamp,
    readerTs: fc.option(stamp, { nil: undefined }),
  }),
  fc.record({ op: fc.constant('txn-alive'), primary: key, startTs: stamp, ttlMs }),
  fc.record({ op: fc.constant('collect'), safePoint: stamp, from: bound, limit }),
)
