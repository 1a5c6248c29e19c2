/** Smoke checks for Chainfire: cross-node reads, a lease-based lock and pagination. */

import { textOf } from '../../client/shapes.ts'
import { type Check, demand, firstOf, lastOf, type Site } from './check.ts'

export const keysOf = ({ name }: Site): string => `${name}/`

const LOCK_SECONDS = 10
const OBJECTS = 25
const PAGE = 10

export const CHAINFIRE_CHECKS: readonly Check[] = [
  {
    service: 'chainfire',
    name: 'write on one node, read on another',
    async run(site) {
      const key = `${keysOf(site)}greeting`
      const { revision } = await site.client.kv.put(key, 'hello', { endpoint: firstOf(site) })
      const { kvs } = await site.client.kv.get(key, { endpoint: lastOf(site) })
      const value = kvs[0] && textOf(kvs[0].value)
      demand(value === 'hello', `${lastOf(site)} read ${value ?? 'nothing'}`)
      return `revision ${revision}`
    },
  },
  {
    service: 'chainfire',
    name: 'lock is released with its lease',
    async run(site) {
      const { lease } = site.client
      const first = await lease.grant(LOCK_SECONDS)
      demand(await take(site, first.id), 'could not acquire a free lock')
      const second = await lease.grant(LOCK_SECONDS)
      demand(!(await take(site, second.id)), 'two leases held the lock at once')
      demand((await lease.keepAlive(first.id)) > 0, 'could not renew the lease')
      await lease.revoke(first.id)
      demand(await take(site, second.id), 'the lock outlived its lease')
      await lease.revoke(second.id)
      return 'mutual exclusion held'
    },
  },
  {
    service: 'chainfire',
    name: 'paginated list at one revision',
    async run(site) {
      const { kv } = site.client
      const prefix = `${keysOf(site)}objects/`
      const names = Array.from({ length: OBJECTS }, (_, i) => `${prefix}${100 + i}`)
      for (const name of names) await kv.put(name, 'first')
      const seen: string[] = []
      let revision = 0
      for (let from = prefix, more = true; more; from = `${seen.at(-1)}\0`) {
        const page = await kv.get(from, {
          rangeEnd: `${keysOf(site)}objects0`,
          limit: PAGE,
          ...(revision > 0 && { revision }),
        })
        if (revision === 0) {
          revision = page.revision
          await kv.put(names.at(-1) as string, 'changed meanwhile')
        }
        for (const { key, value } of page.kvs) {
          demand(textOf(value) === 'first', `${textOf(key)} is from a later revision`)
          seen.push(textOf(key))
        }
        more = page.more
      }
      demand(
        seen.join() === names.join(),
        `listed ${seen.length} objects, expected ${OBJECTS} in order`,
      )
      return `${OBJECTS} objects in pages of ${PAGE}`
    },
  },
]

async function take(site: Site, lease: bigint): Promise<boolean> {
  const key = `${keysOf(site)}lock`
  const { succeeded } = await site.client.kv.txn({
    compare: [{ key, target: 'version', is: '=', to: 0 }],
    success: [{ op: 'put', key, value: 'held', lease }],
  })
  return succeeded
}
