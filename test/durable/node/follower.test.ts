/**
 * A node that is briefly unable to read the code of a deployment does not refuse that deployment.
 */

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { failure, type Outcome, success } from '../../../src/core/access/outcome.ts'
import { readPatiently } from '../../../src/durable/node/deploy/follower.ts'

const BUSY = failure('unavailable', 'too busy')

/** Reads these outcomes in turn, and the last one from then on. */
async function readFrom(outcomes: Outcome<string>[], patienceMs: number): Promise<string> {
  // The pauses between the reads do not keep a process alive.
  const alive = setInterval(() => {}, 1000)
  const read = async () => (outcomes.length > 1 ? outcomes.shift() : outcomes[0]) ?? assert.fail()
  return readPatiently(read, patienceMs).finally(() => clearInterval(alive))
}

test('a read is repeated while the records are unavailable, but not for ever', async () => {
  assert.equal(await readFrom([BUSY, BUSY, success('code')], 60_000), 'code')
  await assert.rejects(readFrom([BUSY], 150), /too busy/)
})

test('a read that has failed for another reason is not repeated', async () => {
  await assert.rejects(readFrom([failure('not-found', 'gone'), success('code')], 60_000), /gone/)
})
