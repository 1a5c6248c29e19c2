/**
 * Loads many keys into a namespace of their own in small batches. It then scans, counts, watches and
 * deletes them with the largest requests that the API allows, and drops the namespace.
 */

import type { FlareRouter } from '../../../src/api/flaredb/router/router.ts'
import { EMPTY, keyText } from '../../../src/base/bytes.ts'
import { MAX_PAGE_ROWS } from '../../../src/core/flaredb/region/limits.ts'
import { NO_TS } from '../../../src/core/flaredb/region/timestamps.ts'
import type { Timestamp } from '../../../src/core/flaredb/region/types.ts'
import { bytesOf } from '../../chainfire/workload/requests.ts'
import type { ScriptStep } from '../../engine/script.ts'
import type { World } from '../../engine/world/world.ts'

const NAMESPACE = 'large'
const KEYS_PER_BATCH = 16
const VALUE = new Uint8Array(64)
const ALL = { from: EMPTY, to: EMPTY }

export function largeRequests(
  world: World,
  connect: () => FlareRouter | undefined,
  keys: number,
): readonly ScriptStep[] {
  let namespace: number | undefined
  let since = NO_TS
  const step =
    (run: (router: FlareRouter, done: (succeeded: boolean) => void) => void): ScriptStep =>
    (done) => {
      const router = connect()
      if (router === undefined) done(false)
      else run(router, done)
    }
  const expectRows = (request: string, found: number, expected: number): true => {
    if (found === expected) return true
    world.reportViolation('flare.large', `${request} found ${found} rows, expected ${expected}`)
    return true
  }
  const load = (first: number) =>
    step((router, done) => {
      const ops = Array.from({ length: KEYS_PER_BATCH }, (_, i) => {
        const key = bytesOf(String(first + i).padStart(6, '0'))
        return { key, action: 'put', value: VALUE, ttlMs: 0, expect: undefined } as const
      })
      router.batch(NAMESPACE, ops, undefined, (parts) =>
        done(parts.ok && parts.value.every(({ outcome }) => outcome.type === 'written')),
      )
    })
  const scan = (reverse: boolean, expected: number) =>
    step((router, done) => {
      const options = { limit: MAX_PAGE_ROWS, reverse, keysOnly: false, readTs: undefined }
      const readPage = (range: typeof ALL, before: number): void =>
        router.scan(NAMESPACE, { ...range, ...options }, (page) => {
          if (!page.ok) return done(false)
          const { rows, next } = page.value
          const found = before + rows.count
          if (next === undefined) done(expectRows('a scan', found, expected))
          else readPage(reverse ? { ...ALL, to: next } : { ...ALL, from: next }, found)
        })
      readPage(ALL, 0)
    })
  const count = step((router, done) => {
    const countFrom = (from: Uint8Array, at: Timestamp | undefined, before: number): void =>
      router.checksum(NAMESPACE, { ...ALL, from, paged: true }, at, (page) => {
        if (!page.ok) return done(false)
        const { rows, next, readTs } = page.value
        if (next === undefined) done(expectRows('a checksum', before + rows, keys))
        else countFrom(next, readTs, before + rows)
      })
    countFrom(EMPTY, undefined, 0)
  })
  const deleteAll = step((router, done) => {
    const deleteFrom = (from: Uint8Array): void =>
      router.deleteRange(NAMESPACE, { ...ALL, from }, MAX_PAGE_ROWS, (deleted) => {
        if (deleted.ok && deleted.value.next !== undefined) deleteFrom(deleted.value.next)
        else done(deleted.ok)
      })
    deleteFrom(EMPTY)
  })
  const create = step((router, done) =>
    router.admin.createNamespace(NAMESPACE, 'strong', (created) =>
      done(created.ok || created.problem.reason === 'exists'),
    ),
  )
  const begin = step((router, done) =>
    router.admin.namespaces(NAMESPACE, (listed) => {
      if (!listed.ok) return done(false)
      namespace = listed.value[0]?.namespace.id
      router.getTimestamps(1, (now) => {
        if (now.ok) since = now.value.first
        done(now.ok)
      })
    }),
  )
  const catchUp = step((router, done) => {
    const seen = new Set<string>()
    const options = { since, keysOnly: false, previous: true, progressIntervalMs: 1000, holdMs: 0 }
    const feed = router.watch(
      NAMESPACE,
      { ...ALL, ...options },
      {
        onUpdate({ changes }) {
          for (const { key } of changes) seen.add(keyText(key))
          world.scheduler.after(0, { node: '', kind: 'script' }, () => {
            if (seen.size < keys) return feed.requestNext()
            feed.close()
            done(true)
          })
        },
        onError: () => done(false),
      },
    )
  })
  const drop = step((router, done) => {
    if (namespace !== undefined) world.flare?.disks.droppedNamespaces.add(namespace)
    router.admin.dropNamespace(NAMESPACE, false, (dropped) =>
      done(dropped.ok || dropped.problem.reason === 'not-found'),
    )
  })
  return [
    create,
    begin,
    ...Array.from({ length: keys / KEYS_PER_BATCH }, (_, i) => load(i * KEYS_PER_BATCH)),
    scan(false, keys),
    scan(true, keys),
    count,
    catchUp,
    deleteAll,
    scan(false, 0),
    scan(true, 0),
    drop,
  ]
}
