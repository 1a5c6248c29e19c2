/** Checks that docs/internals/security.md names every IAM RPC. */

import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { test } from 'node:test'
import { RPCS } from '../../support/rpcs.ts'

const page = readFileSync(new URL('../../../docs/internals/security.md', import.meta.url), 'utf8')

test('the page documents the permission of every IAM RPC', () => {
  const methods = RPCS.filter((name) => name.startsWith('iam.v1.'))
  assert.ok(methods.length > 0)
  assert.deepEqual(
    methods.filter((name) => !page.includes(`\`${name.slice('iam.v1.'.length)}\``)),
    [],
  )
})
