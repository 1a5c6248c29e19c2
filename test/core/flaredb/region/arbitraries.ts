/** Arbitrary region commands over few keys, timestamps and sessions, so that they collide. */

import fc from 'fast-check'
import { EMPTY } from '../../../../src/base/bytes.ts'
import {
  namespaceId,
  type RegionCommand,
  timestamp,
} from '../../../../src/core/flaredb/region/types.ts'
import { bytesOf } from './region-fixture.ts'

const MAX = Number.MAX_SAFE_INTEGER

export const key = fc.constantFrom('\0', 'a', 'a\0', 'b', 'c').map(bytesOf)
const bound = fc.oneof(key, fc.constant(EMPTY))
const keys = fc.uniqueArray(key, { minLength: 1, maxLength: 3, selector: String })
export const value = fc.constantFrom('', 'x', 'y').map(bytesOf)
export const ttlMs = fc.constantFrom(0, 0, 1, 3000, 2 ** 40)

/** Close to the timestamps of `FakeOracle`, which starts at 1000 ms. */
const ts = fc
  .oneof(
    { weight: 8, arbitrary: fc.bigInt(0n, 8n).map((n) => (1000n << 16n) + n) },
    fc.constantFrom(0n, 1n, 1002n << 16n, 9000n << 16n),
  )
  .map(timestamp)

const idempotencyKey = fc.record({
  session: ts,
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
        expect: fc.oneof({ weight: 4, arbitrary: fc.constant(undefined) }, ts),
      }),
    ),
    idempotencyKeys: fc.array(idempotencyKey, { maxLength: 2 }),
  }),
  fc.record({ op: fc.constant('delete-range'), from: bound, to: bound, limit }),
  fc.record({
    op: fc.constant('prewrite'),
    startTs: ts,
    primary: key,
    primaryNamespace: fc.constant(namespaceId(3)),
    ttlMs: fc.constantFrom(0, 3000, MAX),
    mutations: eachKey(
      fc.record({ action: fc.constantFrom('put', 'insert', 'delete', 'lock'), value }),
    ),
    onePhase: fc.boolean(),
  }),
  fc.record({ op: fc.constant('commit'), startTs: ts, commitTs: ts, keys }),
  fc.record({ op: fc.constant('rollback'), startTs: ts, keys }),
  fc.record({
    op: fc.constant('check-txn'),
    primary: key,
    startTs: ts,
    now: ts,
    readerTs: fc.option(ts, { nil: undefined }),
  }),
  fc.record({ op: fc.constant('txn-heartbeat'), primary: key, startTs: ts, ttlMs }),
  fc.record({ op: fc.constant('collect'), safePoint: ts, from: bound, limit }),
)
