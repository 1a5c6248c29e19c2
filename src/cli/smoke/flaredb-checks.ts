/**
 * Smoke checks for FlareDB in a new namespace: cross-node reads, compare-and-swap and pagination.
 */

import { VersionMismatch } from '../../client/flare/index.ts'
import { textOf } from '../../client/shapes.ts'
import { type Check, demand, firstOf, lastOf, patiently } from './check.ts'

/** Time for a new namespace's first region to elect a leader. */
const READY_MS = 30_000
const ROWS = 25
const PAGE = 10

export const FLAREDB_CHECKS: readonly Check[] = [
  {
    service: 'flaredb',
    name: 'write on one node, read on another',
    async run(site) {
      await patiently(READY_MS, async () => {
        const there = await site.flare.admin.namespaces()
        if (there.some(({ name }) => name === site.name)) return
        await site.flare.admin.createNamespace(site.name)
      })
      const rows = site.flare.namespace(site.name)
      await patiently(READY_MS, () => rows.put('greeting', 'hello', { endpoint: firstOf(site) }))
      const row = await rows.get('greeting', { endpoint: lastOf(site) })
      const value = row && textOf(row.value)
      demand(value === 'hello', `${lastOf(site)} read ${value ?? 'nothing'}`)
      return `namespace ${site.name}`
    },
  },
  {
    service: 'flaredb',
    name: 'compare-and-swap by version',
    async run({ flare, name }) {
      const rows = flare.namespace(name)
      const first = await rows.put('object', 'first')
      await rows.cas('object', 'second', first)
      const late = await rows.cas('object', 'late', first).then(
        () => 'the write succeeded',
        (error: unknown) => error,
      )
      demand(late instanceof VersionMismatch, `expected a version mismatch: ${late}`)
      return 'stale version rejected'
    },
  },
  {
    service: 'flaredb',
    name: 'paginated scan',
    async run({ flare, name }) {
      const rows = flare.namespace(name)
      const keys = Array.from({ length: ROWS }, (_, i) => `objects/${100 + i}`)
      await rows.batch(keys.map((key) => ({ op: 'put', key, value: 'there' })))
      const seen: string[] = []
      const all = { prefix: 'objects/', limit: PAGE }
      for await (const { key } of rows.scan(all)) seen.push(textOf(key))
      demand(
        seen.join() === keys.join(),
        `listed ${seen.length} objects, expected ${ROWS} in order`,
      )
      return `${ROWS} objects in pages of ${PAGE}`
    },
  },
]
