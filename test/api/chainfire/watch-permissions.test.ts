/** What a client gets of a watch whose permission is lost while responses are on their way. */

import assert from 'node:assert/strict'
import { it } from 'node:test'
import { type Watch, WatchPermissions } from '../../../src/api/chainfire/watch-permissions.ts'
import { response } from '../../../src/core/chainfire/watch/delivery.ts'
import type { WatchEvent } from '../../../src/core/chainfire/watch/types.ts'

const HEADER = { revision: 1, term: 1 }
const events = [{} as WatchEvent]

for (const when of ['before', 'after']) {
  it(`a watch that is denied ${when} its creation gets one cancellation and no event`, () => {
    const calls: unknown[] = []
    const permissions = new WatchPermissions((id) => calls.push(id))
    const watch: Watch = { release: () => calls.push('released') }
    const pass = (fields: Parameters<typeof response>[2]) =>
      permissions.onResponse(response(HEADER, 7, fields))
    permissions.onCreate(watch)
    if (when === 'before') permissions.deny(watch, 'denied')
    assert.deepEqual(pass({ created: true }), response(HEADER, 7, { created: true }))
    if (when === 'after') permissions.deny(watch, 'denied')
    assert.deepEqual(
      [pass({ events, partial: true, fragment: true }), pass({ events }), pass({ canceled: true })],
      [response(HEADER, 7, { canceled: true, cancelReason: 'denied' }), undefined, undefined],
    )
    assert.deepEqual(calls, [7, 'released'])
    permissions.onCreate({ release() {} })
    pass({ created: true })
    assert.equal(pass({ events })?.events, events, 'the ID can be used again')
  })
}
