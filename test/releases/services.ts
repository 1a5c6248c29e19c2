/** One kind of numbered write for each service, and the read that finds it again. */

import assert from 'node:assert/strict'
import { join } from 'node:path'
import * as ownFlare from '../../src/client/flaredb/index.ts'
import * as ownClient from '../../src/client/index.ts'
import type { TestCluster } from '../support/cluster.ts'
import { org } from '../support/policy-requests.ts'
import { account } from './actors.ts'

export const ACTOR_FILE: string = join(import.meta.dirname, 'actors.ts')

export interface Service {
  readonly name: string
  write(n: number): Promise<unknown>
  /** Rejects unless the write was applied, and only once. */
  check(n: number): Promise<void>
}

export type Libraries = readonly [typeof ownClient, typeof ownFlare]

/** Some are large enough for the files of values. */
const valueAt = (n: number): string => String(n).padEnd(n % 5 === 0 ? 3000 : 20, '.')

export function connectServices(
  { endpoints, token }: Pick<TestCluster, 'endpoints' | 'token'>,
  prefix: string,
  [clientLibrary, flareLibrary]: Libraries = [ownClient, ownFlare],
) {
  const client = clientLibrary.connect({ endpoints, token, timeoutMs: 30_000 })
  const db = flareLibrary.connect({ endpoints, token, timeoutMs: 30_000 })
  const key = (n: number): string => `${prefix}-${n}`
  const expect = (n: number, row: { value: Uint8Array } | undefined): void =>
    assert.equal(row && ownFlare.textOf(row.value), valueAt(n), `${key(n)} is lost`)
  const services: Service[] = [
    {
      name: 'Chainfire',
      write: (n) => client.kv.put(key(n), valueAt(n)),
      check: async (n) => expect(n, (await client.kv.get(key(n))).kvs[0]),
    },
    {
      name: 'FlareDB',
      write: (n) => db.namespace().put(key(n), valueAt(n)),
      check: async (n) => expect(n, await db.namespace().get(key(n))),
    },
    {
      name: 'IAM',
      write: (n) => client.iam.create(org(key(n))),
      check: async (n) => void (await client.iam.record('org', key(n))),
    },
    {
      name: 'actors',
      write: (n) => client.actor(account, key(n)).deposit(n),
      check: async (n) =>
        assert.equal((await client.actors.inspect(account, key(n)))?.state.balance, n),
    },
  ]
  const close = (): void => {
    client.close()
    db.close()
  }
  return { client, services, close }
}
