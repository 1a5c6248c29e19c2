/** The continuations of a `ScopedContext`, before and after it is closed. */

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ScopedContext } from '../../src/runtime/index.ts'
import { bytes, echo, query, refOf, scripted, singleNode } from './support/actors.ts'

test('a scope runs its hook after each continuation, and drops them once it is closed', async () => {
  const seen: string[] = []
  const actor = scripted('actor', (_, { context }) => {
    for (const name of ['open', 'closed']) {
      const scope = new ScopedContext(context, () => seen.push('hook'))
      const record = () => void seen.push(name)
      scope.ask(refOf('echo'), query(''), { timeoutMs: 10 }, record)
      scope.whenDurable(record)
      scope.whenAllDurable(record)
      scope.fetch([bytes('k')], record)
      scope.scan({ from: bytes('a'), to: bytes('z') }, { rows: 1, bytes: 1 }, record)
      scope.createTimer(record).start(1)
      scope.createTask('normal', record).schedule()
      if (name === 'closed') scope.close()
    }
  })
  await singleNode([echo, actor]).world.advance(100)
  assert.deepEqual(seen, new Array(7).fill(['open', 'hook']).flat())
})
