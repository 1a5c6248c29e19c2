import assert from 'node:assert/strict'
import { it } from 'node:test'
import { checkName, EXIT, waitFor } from '../../src/cli/index.ts'

it('a name must have exactly the parts of its form', () => {
  assert.equal(checkName('a/b/c', 'ORG/PROJECT/NAME'), 'a/b/c')
  assert.equal(checkName('a/b', 'ORG/PROJECT'), 'a/b')
  for (const text of ['a/b', 'a//c', 'a/b/', 'a/b/c/d']) {
    assert.throws(() => checkName(text, 'ORG/PROJECT/NAME'), /is not ORG\/PROJECT\/NAME/)
  }
})

it('a wait returns the final state, or fails with the last one after its timeout', async () => {
  const wait = (states: string[], timeoutMs: number) =>
    waitFor({
      name: 'web',
      read: async () => states.shift(),
      pending: (state) => (state === 'ready' ? undefined : state),
      timeoutMs,
      advice: 'see the list',
      quiet: true,
    })
  assert.equal(await wait(['starting', 'ready'], 600_000), 'ready')
  await assert.rejects(wait(['starting', 'ready'], 0), {
    message: 'web is still starting\nsee the list',
    exitCode: EXIT.unavailable,
  })
})
