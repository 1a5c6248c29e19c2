/** The peer cache file: docs/internals/links.md. */

import assert from 'node:assert/strict'
import { mkdtempSync, readdirSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, describe, it } from 'node:test'
import type { NodeName } from '../../src/base/ids.ts'
import { openPeerCache } from '../../src/net/swarm/peers-file.ts'

const PEER = { name: 'n2' as NodeName, publicKey: 'a'.repeat(64), host: '127.0.0.1', port: 1 }

describe('the peer cache', () => {
  const folder = mkdtempSync(join(tmpdir(), 'plasma-peers-'))
  after(() => rmSync(folder, { recursive: true }))

  it('returns the peers last saved', () => {
    const path = join(folder, 'peers.json')
    assert.deepEqual(openPeerCache(path).known, [])
    openPeerCache(path).save([PEER])
    assert.deepEqual(openPeerCache(path).known, [PEER])
    assert.deepEqual(readdirSync(folder), ['peers.json'])
  })

  it('drops former members from the file', () => {
    const path = join(folder, 'removed.json')
    openPeerCache(path).save([PEER, { ...PEER, name: 'n3' as NodeName }])
    const { known } = openPeerCache(path, (name) => name !== 'n3')
    assert.deepEqual(known, [PEER])
    assert.deepEqual(openPeerCache(path).known, [PEER])
  })

  for (const [description, content] of [
    ['torn', '[{"name":"n2"'],
    ['not an array', '{"name":"n2"}'],
    [
      'an array of invalid entries',
      '[null,{"name":1},{"name":"n2","publicKey":"zz","host":"h","port":1}]',
    ],
  ] as const) {
    it(`is empty if the file is ${description}`, () => {
      const path = join(folder, 'other.json')
      writeFileSync(path, content)
      assert.deepEqual(openPeerCache(path).known, [])
    })
  }
})
