/** The compatibility table lists each RPC of etcd's services exactly once. */

import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { it } from 'node:test'
import { RPCS } from '../support/rpcs.ts'

const PAGE = new URL('../../docs/reference/etcd-compatibility.md', import.meta.url)

it('the compatibility table lists each RPC of etcd once', () => {
  const sections = readFileSync(PAGE, 'utf8').split(/^## /m)
  const rows = sections.flatMap((section) => {
    const [service] = section.split('\n')
    const tables = section.match(/^\| RPC \|.*(\n\|.*)+/gm)?.join('\n') ?? ''
    const cells = tables.match(/^\| `.+?`(?= \| \S.* \|$)/gm)?.join() ?? ''
    return (cells.match(/\w+/g) ?? []).map((rpc) => `${service}/${rpc}`)
  })
  const rpcs = RPCS.flatMap((rpc) => /^(?:etcdserver|v3\w+)pb\.(.+)/.exec(rpc)?.[1] ?? [])
  assert.ok(rpcs.includes('Lock/Unlock'))
  assert.deepEqual(rows.sort(), rpcs.sort())
})
