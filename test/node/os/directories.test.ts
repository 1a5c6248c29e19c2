/** Creating directories ends, whatever the path. */

import assert from 'node:assert/strict'
import { globSync, mkdtempSync, readFileSync, rmSync, statSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { it } from 'node:test'
import { makeDirectory, makeDirectoryAsync } from '../../../src/node/os/directories.ts'

for (const make of [makeDirectory, makeDirectoryAsync]) {
  it(`${make.name} creates the parents, and fails for a file and under /proc`, async (t) => {
    const root = mkdtempSync(join(tmpdir(), 'plasma-directories-'))
    t.after(() => rmSync(root, { recursive: true }))
    for (const _again of [false, true]) await make(join(root, 'a/b'), 0o700)
    assert.equal(statSync(join(root, 'a')).mode & 0o777, 0o700)
    await assert.rejects(async () => make(import.meta.filename), { code: 'EEXIST' })
    await assert.rejects(async () => make('/proc/plasma/data'), { syscall: 'mkdir' })
  })
}

it("nothing uses Node's recursive mkdir", () => {
  const files = globSync(join(import.meta.dirname, '../../../{src,apps,sim,bench}/**/*.ts'))
  const isGuilty = (file: string) => /mkdir(Sync)?\(.*recursive/.test(readFileSync(file, 'utf8'))
  assert.deepEqual(files.filter(isGuilty), [])
})
