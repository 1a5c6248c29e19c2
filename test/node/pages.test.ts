/** No page comes to the HTTP port unseen: each is public for a reason, or behind the gate. */

import assert from 'node:assert/strict'
import { it } from 'node:test'
import { MetricsRegistry } from '../../src/base/meter-book.ts'
import { NOOP_LOG } from '../../src/base/ports/log.ts'
import { type NodePagesParts, nodePages, pagesGuard } from '../../src/node/pages.ts'
import { GUARDED_PAGES, PUBLIC_PAGES } from '../support/http-routes.ts'
import { planOf } from '../support/node-plan.ts'
import { NOBODY } from '../support/running-door.ts'

it('the pages of a guarded node are those that are known to be public or guarded', () => {
  const parts = { log: NOOP_LOG, meter: new MetricsRegistry() }
  const node = { plan: planOf({ access: 'iam' }), parts, shards: { external: NOBODY }, links: {} }
  const known = node as unknown as NodePagesParts
  const pages = nodePages(known, pagesGuard(known))
  assert.deepEqual(
    Object.keys(pages).sort(),
    [...Object.keys(PUBLIC_PAGES), ...GUARDED_PAGES].sort(),
  )
})
