/** The compatibility table has exactly one row for each RPC of etcd's services. */

import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { it } from 'node:test'
import { RPCS } from '../support/rpcs.ts'

const PAGE = new URL('../../docs/reference/etcd-compatibility.md', import.meta.url)

it('the compatibility table has one row for each RPC of etcd', () => {
  const sections = readFileSync(PAGE, 'utf8').split(/^## /m)
  const rows = sections.flatMap((section) => {
    const [service] = section.split('\n')
    const tables = section.match(/^\| RPC \|.*(\n\|.*)+/gm)?.join('\n') ?? ''
    return [...tables.matchAll(/^\| `(\w+)` \| \S.* \|$/gm)].map(([, rpc]) => `${service}/${rpc}`)
  })
  const rpcs = RPCS.flatMap((rpc) => /^(?:etcdserver|v3\w+)pb\.(.+)/.exec(rpc)?.[1] ?? [])
  assert.ok(rpcs.includes('Lock/Unlock'))
  assert.deepEqual(rows.sort(), rpcs.sort())
})
