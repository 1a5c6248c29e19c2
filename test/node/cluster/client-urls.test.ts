/** `ClientUrlStore` tolerates a damaged file. */

import assert from 'node:assert/strict'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { it } from 'node:test'
import { ClientUrlStore } from '../../../src/node/cluster/client-urls.ts'

it('ignores a damaged members.json', (t) => {
  const directory = mkdtempSync(join(tmpdir(), 'plasma-members-'))
  t.after(() => rmSync(directory, { recursive: true }))
  const file = join(directory, 'members.json')
  const own = { n1: 'http://127.0.0.1:2379' }
  for (const content of ['', 'null', '7', '{"n2":null}', '{"n2":{}}']) {
    writeFileSync(file, content)
    assert.deepEqual(new ClientUrlStore(file, ['n1', 'n2'], own).urls, own, content)
  }
})
