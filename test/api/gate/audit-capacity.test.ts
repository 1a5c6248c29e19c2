/**
 * With `audit.whenFull: deny`, a full audit buffer rejects requests as unavailable. A request that
 * filled the buffer with its own records would therefore be sent again for ever.
 */

import assert from 'node:assert/strict'
import { it } from 'node:test'
import { TxnRequest } from '../../../generated/proto/etcdserverpb/kv.ts'
import type { KeyAuthorizer } from '../../../src/api/access/gate.ts'
import type { RequiredAccess } from '../../../src/api/access/rule.ts'
import { LeaseKeys } from '../../../src/api/chainfire/lease-keys.ts'
import type { Chainfire } from '../../../src/api/group/chainfire.ts'
import { ETCD_ERRORS } from '../../../src/api/group/errors.ts'
import { SERVER_CLOCK } from '../../../src/rpc/clock.ts'
import { Code } from '../../../src/rpc/grpc/status.ts'
import { runTwoTenants } from '../../support/two-tenants.ts'
import { PEER } from '../../support/unused.ts'

const keysOf = (count: number) => Array.from({ length: count }, (_, i) => Buffer.from(`shop/${i}`))

const callOf = (service: string, name: string) => ({
  method: { service, name },
  fields: { authorization: 'Bearer root' },
  peer: PEER,
  caller: undefined,
  clock: SERVER_CLOCK,
})

it('a transaction with too many records for the buffer is refused for good, and adds none', async (t) => {
  // The buffer of this server takes 1000 records.
  const server = await runTwoTenants()
  t.after(() => server.close())
  const compareKeys = (count: number) =>
    server.gate.admit(callOf('etcdserverpb.KV', 'Txn'), {
      ...TxnRequest.decode(new Uint8Array()),
      compare: keysOf(count).map((key) => ({ key, rangeEnd: new Uint8Array() })),
    })
  const rejection = await compareKeys(1200)
  assert.equal(rejection?.code, Code.INVALID_ARGUMENT)
  assert.match(rejection.message, /needs 1200 permissions.* at most 500 at once; send fewer/)
  assert.equal(await compareKeys(500), undefined)
})

it('of the keys of a lease, only the denied one is audited', async () => {
  const allows = (_: unknown, { resource }: RequiredAccess): boolean =>
    resource.end === undefined && resource.id !== 'shop/250'
  const audited: string[] = []
  const authorizer: KeyAuthorizer = {
    allows,
    require(call, required) {
      audited.push(...required.map(({ resource }) => resource.id))
      return required.every((each) => allows(call, each)) ? undefined : ETCD_ERRORS.denied
    },
  }
  const call = callOf('etcdserverpb.Lease', 'LeaseTimeToLive')
  const keys = new LeaseKeys({} as Chainfire, authorizer, call)
  assert.equal(await keys.allowedRanges('read', keysOf(300)), ETCD_ERRORS.denied)
  assert.deepEqual(audited, ['shop/250'])
})
