/** No caller can add sessions, revocations or credentials to the system group without a limit. */

import assert from 'node:assert/strict'
import { after, before, it } from 'node:test'
import { WriteLimits } from '../../../../src/api/iam/tokens/write-limits.ts'
import type { PrincipalRef } from '../../../../src/core/access/types.ts'
import { ORG_QUOTA_BYTES } from '../../../../src/core/iam/org-usage.ts'
import {
  ADA,
  CI,
  ManualClock,
  NOTE,
  reasonOf,
  TokenCluster,
  unwrap,
} from '../../../support/token-cluster.ts'

const world = new TokenCluster()
before(() => world.open())
after(() => world.close())

const accountOf = (id: string): PrincipalRef => ({ kind: 'service-account', id })

it('a principal that logs in without a pause gets access tokens, but no further sessions', async () => {
  const node = world.node(0)
  const login = async (principal: PrincipalRef) =>
    unwrap(await node.service.issueForFederated(principal, ''))
  for (let count = 0; count < 100; count++) assert.ok((await login(ADA)).refresh)
  const { access, refresh } = await login(ADA)
  assert.equal(refresh, undefined)
  assert.partialDeepStrictEqual(await node.authenticate(access.token), { principal: ADA })
  assert.ok((await login(CI)).refresh)
  world.clock.advance(60_000)
  assert.ok((await login(ADA)).refresh)
})

it('revocations of single tokens are limited, and repeating one uses up nothing', async () => {
  const node = world.node(1)
  const rest = { scope: '', session: undefined, expiresMs: Infinity, epoch: 0, token: undefined }
  const issue = async () =>
    unwrap(await node.service.issueForClient({ principal: CI, ...rest }, '')).access.token
  for (let count = 0; count < 1000; count++) {
    const token = await issue()
    unwrap(await node.service.revoke(token))
    unwrap(await node.service.revoke(token))
  }
  const token = await issue()
  assert.equal(reasonOf(await node.service.revoke(token)), 'too-often')
  world.clock.advance(1000)
  unwrap(await node.service.revoke(token))
})

it("a tenant's many principals share a limit, which leaves other tenants alone", () => {
  const limits = new WriteLimits(new ManualClock())
  const admitted = (admit: (index: number) => boolean) =>
    Array.from({ length: 30_000 }, (_, index) => admit(index)).filter(Boolean).length
  const counts = ['acme', 'zeta'].flatMap((name) => [
    admitted((index) => limits.admitRevocation(accountOf(`${name}/${index}`))),
    admitted((index) => limits.admitCredential(accountOf(`${name}/shop/${index}`))),
    admitted((index) => limits.admitSession({ kind: 'federated', id: `${name}#${index}` })),
  ])
  assert.deepEqual(counts, Array(6).fill(10_000))
})

it("an org's credentials have a quota, and deleting some makes room", async () => {
  const node = world.node(2)
  const fields = { label: '', scope: '', createdMs: 0, expiresMs: 0 }
  const create = async (id: string) =>
    node.credentials.create({ principal: accountOf(id), ...fields, publicKey: undefined }, NOTE)
  const scope = 'x'.repeat(4096)
  for (let index = 0; index < ORG_QUOTA_BYTES / scope.length; index++) {
    const principal = accountOf(`acme/${index}`)
    const proof = new Uint8Array(32)
    const record = { ...fields, kind: 'api-key', principal, scope, proof, epoch: 0 } as const
    node.cache.apply({ kind: 'credential', id: `${index}`, record })
  }
  assert.equal(reasonOf(await create('acme/ci')), 'in-use')
  unwrap(await create('zeta/ci'))
  for (let index = 0; index < 2000; index++)
    node.cache.apply({ kind: 'credential', id: `${index}`, record: undefined })
  unwrap(await create('acme/ci'))
})
