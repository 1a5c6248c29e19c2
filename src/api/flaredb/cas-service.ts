/** `flaredb.v1.KvCas`: strong namespaces with compare-and-swap by version. */

import { EMPTY } from '../../base/bytes.ts'
import { timestamp, type WriteOp } from '../../core/flaredb/region/types.ts'
import { type Method, service } from '../../rpc/grpc/service.ts'
import { Status } from '../../rpc/grpc/status.ts'
import { KvCasDefinition } from '../../rpc/proto/flaredb/v1/flaredb.ts'
import type { AsyncFlareRouter } from '../flaredb/router/async-router.ts'
import { checkKey, checkLifetime, checkSession, checkWrites } from './checks.ts'
import { get, scanPage } from './kv-service.ts'
import { within } from './patience.ts'
import { listsOf, sessionOf } from './shapes.ts'
import { invalid, statusOf } from './statuses.ts'

export function casService(flare: AsyncFlareRouter): readonly Method[] {
  return service(KvCasDefinition, {
    async compareAndSwap({ namespace, key, value, expectedVersion, ttlMs, session }, call) {
      const refused =
        checkWrites('writes', [{ key, value }], 1) ?? checkLifetime(ttlMs) ?? checkSession(session)
      if (refused) return refused
      const expect = timestamp(expectedVersion)
      const op: WriteOp = { key, action: 'put', value, ttlMs: Number(ttlMs), expect }
      const written = await within(flare, call).write(namespace, op, sessionOf(session))
      if (!written.ok) return statusOf(written.problem)
      return written.value.type === 'written'
        ? { success: true, currentVersion: 0n, newVersion: written.value.version }
        : { success: false, currentVersion: written.value.versions[0] ?? 0n, newVersion: 0n }
    },

    async get({ namespace, key }, call) {
      const told = await get(within(flare, call), { namespace, keys: [key], at: 0n })
      if (told instanceof Status) return told
      const row = told.rows[0]
      return row === undefined
        ? { found: false, value: EMPTY, version: 0n }
        : { found: true, value: row.value, version: row.version }
    },

    async scan({ namespace, startKey, endKey, limit }, call) {
      const range = { namespace, startKey, endKey, limit }
      const page = await scanPage(within(flare, call), {
        ...range,
        reverse: false,
        keysOnly: false,
        at: 0n,
      })
      return page instanceof Status ? page : listsOf(page)
    },

    async delete({ namespace, key, expectedVersion, session }, call) {
      const refused = checkKey(key) ?? checkSession(session)
      if (refused) return refused
      if (expectedVersion === 0n) {
        return invalid('expected_version is 0: give the version that the key has, or use Kv.Delete')
      }
      const expect = timestamp(expectedVersion)
      const op: WriteOp = { key, action: 'delete', value: EMPTY, ttlMs: 0, expect }
      const written = await within(flare, call).write(namespace, op, sessionOf(session))
      if (!written.ok) return statusOf(written.problem)
      return written.value.type === 'written'
        ? { success: true, currentVersion: 0n }
        : { success: false, currentVersion: written.value.versions[0] ?? 0n }
    },
  })
}
