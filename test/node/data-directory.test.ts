import assert from 'node:assert/strict'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import {
  identityOf,
  openDataDirectory,
  releaseDataDirectory,
} from '../../src/node/data-directory.ts'

test('a directory of format 6 is taken over, and marked so that its old program refuses it', (t) => {
  const path = mkdtempSync(join(tmpdir(), 'plasma-directory-'))
  t.after(() => rmSync(path, { recursive: true }))
  const createIdentity = () => ({ seed: 's', publicKey: 'p', incarnation: 'i' })
  const expected = { path, clusterId: 'c', node: 'n1', rejoin: false, createIdentity }
  const { identity } = openDataDirectory(expected)
  releaseDataDirectory(path)
  writeFileSync(join(path, 'FORMAT'), JSON.stringify({ ...identity, diskVersion: 6 }))
  assert.equal(openDataDirectory(expected).fresh, false)
  assert.deepEqual(identityOf(path), identity)
})
