/** A server cannot make a client use any file that it likes. */

import assert from 'node:assert/strict'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { CallFailed } from '../../src/client/failure.ts'
import { answerChallenge } from '../../src/client/local-proof.ts'
import { challengeText } from '../../src/formats/local-proof.ts'

test('a client answers only for a key, and only to this machine', (t) => {
  const directory = mkdtempSync(join(tmpdir(), 'plasma-proof-'))
  t.after(() => rmSync(directory, { recursive: true }))
  const text = challengeText({ directory, nonce: '0'.repeat(32) }, '127.0.0.1:1')
  const answer = (endpoint: string) => answerChallenge(new CallFailed(endpoint, 7, text, 'refused'))
  assert.equal(answer('127.0.0.1:1'), undefined)
  writeFileSync(join(directory, 'key'), 'x'.repeat(64))
  assert.equal(answer('127.0.0.1:1'), undefined)
  writeFileSync(join(directory, 'key'), 'a'.repeat(64))
  assert.ok(answer('127.0.0.1:1'))
  assert.equal(answer('192.0.2.1:1'), undefined)
})
