/** Smoke checks for Chainfire: cross-node reads, a lease-based lock and pagination. */

import { textOf } from '../../client/values.ts'
import { type Check, ensure, firstEndpoint, lastEndpoint, type SmokeContext } from './check.ts'

export const keyPrefix = ({ name }: SmokeContext): string => `${name}/`

const LOCK_SECONDS = 10
const OBJECTS = 25
const PAGE_SIZE = 10

export const CHAINFIRE_CHECKS: readonly Check[] = [
  {
    service: 'chainfire',
    name: 'write on one node, read on another',
    async run(context) {
      const key = `${keyPrefix(context)}greeting`
      const { revision } = await context.client.kv.put(key, 'hello', {
        endpoint: firstEndpoint(context),
      })
      const { kvs } = await context.client.kv.get(key, { endpoint: lastEndpoint(context) })
      const value = kvs[0] && textOf(kvs[0].value)
      ensure(value === 'hello', `${lastEndpoint(context)} read ${value ?? 'nothing'}`)
      return `revision ${revision}`
    },
  },
  {
    service: 'chainfire',
    name: 'lock is released with its lease',
    async run(context) {
      const { lease } = context.client
      const first = await lease.grant(LOCK_SECONDS)
      ensure(await tryLock(context, first.id), 'could not acquire a free lock')
      const second = await lease.grant(LOCK_SECONDS)
      ensure(!(await tryLock(context, second.id)), 'two leases held the lock at once')
      ensure((await lease.keepAlive(first.id)) > 0, 'could not renew the lease')
      await lease.revoke(first.id)
      ensure(await tryLock(context, second.id), 'the lock outlived its lease')
      await lease.revoke(second.id)
      return 'mutual exclusion held'
    },
  },
  {
    service: 'chainfire',
    name: 'paginated list at one revision',
    async run(context) {
      const { kv } = context.client
      const prefix = `${keyPrefix(context)}objects/`
      const names = Array.from({ length: OBJECTS }, (_, i) => `${prefix}${100 + i}`)
      for (const name of names) await kv.put(name, 'first')
      const seen: string[] = []
      let revision = 0
      for (let from = prefix, more = true; more; from = `${seen.at(-1)}\0`) {
        const page = await kv.get(from, {
          rangeEnd: `${keyPrefix(context)}objects0`,
          limit: PAGE_SIZE,
          ...(revision > 0 && { revision }),
        })
        if (revision === 0) {
          revision = page.revision
          await kv.put(names.at(-1) as string, 'changed meanwhile')
        }
        for (const { key, value } of page.kvs) {
          ensure(textOf(value) === 'first', `${textOf(key)} is from a later revision`)
          seen.push(textOf(key))
        }
        more = page.more
      }
      ensure(
        seen.join() === names.join(),
        `listed ${seen.length} objects, expected ${OBJECTS} in order`,
      )
      return `${OBJECTS} objects in pages of ${PAGE_SIZE}`
    },
  },
]

async function tryLock(context: SmokeContext, lease: bigint): Promise<boolean> {
  const key = `${keyPrefix(context)}lock`
  const { succeeded } = await context.client.kv.txn({
    compare: [{ key, target: 'version', is: '=', to: 0 }],
    success: [{ op: 'put', key, value: 'held', lease }],
  })
  return succeeded
}
