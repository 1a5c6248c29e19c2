/** Overly permissive modes of existing directories and files are tightened. */

import assert from 'node:assert/strict'
import { chmodSync, mkdirSync, mkdtempSync, rmSync, statSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { finished } from 'node:stream/promises'
import { after, it } from 'node:test'
import { createPrivateWriteStream } from '../../../src/cli/flaredb/records.ts'
import { restrictDataDirectory } from '../../../src/node/disk/permissions.ts'
import { recordingLog } from '../../support/recording-log.ts'

const root = mkdtempSync(join(tmpdir(), 'plasma-permissions-'))
after(() => rmSync(root, { recursive: true }))
const modeOf = (path: string): string => (statSync(path).mode & 0o7777).toString(8)

for (const [before, expected, warnings] of [
  [0o755, '700', 0],
  [0o1777, '1777', 1],
] as const) {
  it(`a data directory with mode ${before.toString(8)} gets ${expected}, and its stores 700`, () => {
    const data = mkdtempSync(join(root, 'data-'))
    const inside = ['store', 'before-rejoin-1', 'unrelated'].map((name) => join(data, name))
    for (const path of inside) {
      mkdirSync(path)
      chmodSync(path, 0o755)
    }
    chmodSync(data, before)
    const log = recordingLog()
    restrictDataDirectory(data, log)
    assert.deepEqual([data, ...inside].map(modeOf), [expected, '700', '700', '755'])
    assert.equal(log.records.filter(({ level }) => level === 'warn').length, warnings)
  })
}

it('an export is private, whether or not its file existed', async () => {
  const [fresh, old] = [join(root, 'fresh'), join(root, 'old')]
  writeFileSync(old, '')
  chmodSync(old, 0o644)
  for (const path of [fresh, old]) {
    await finished(createPrivateWriteStream(path).end('a row'))
    assert.equal(modeOf(path), '600')
  }
})
