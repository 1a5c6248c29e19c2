/** Syntax and matching of action and resource patterns. */

import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import {
  ActionPattern,
  isAction,
  MalformedPolicy,
  ResourcePattern,
} from '../../../src/core/iam/pattern.ts'

describe('actions', () => {
  it('have three lowercase segments', () => {
    for (const right of ['a:b:c', 'compute:vm-1:start', 'x.y:z_0:9']) assert.ok(isAction(right))
    const wrong = [
      '',
      'a',
      'a:b',
      'a:b:c:d',
      ':b:c',
      'a::c',
      'a:b:',
      'A:b:c',
      'a:b:*',
      'ä:b:c',
      'a b:c:d',
    ]
    for (const each of [...wrong, `a:b:${'c'.repeat(128)}`]) assert.ok(!isAction(each), each)
  })

  const matches = (pattern: string, action: string): boolean =>
    new ActionPattern(pattern).matches(action)

  it('match patterns by segment, with a trailing wildcard for the rest', () => {
    for (const pattern of ['*', 'a:*', 'a:b:*', 'a:b:c', '*:b:c', 'a:*:c', '*:*:*']) {
      assert.ok(matches(pattern, 'a:b:c'), pattern)
    }
    for (const pattern of ['a:b:d', 'b:*', 'a:c:*', '*:c:*', 'a:*:b', 'ab:b:c', 'a:b:cc']) {
      assert.ok(!matches(pattern, 'a:b:c'), pattern)
    }
  })

  it('reject patterns with a partial wildcard or the wrong number of segments', () => {
    for (const wrong of ['', 'a', 'a:b', 'a*:b:c', 'a:b:c:*', 'a:**', 'a::*', 'A:*', 'a:b:c:']) {
      assert.throws(() => new ActionPattern(wrong), MalformedPolicy, wrong)
    }
  })
})

describe('resources', () => {
  const matches = (pattern: string, id: string, end?: string): boolean =>
    new ResourcePattern(pattern).matches({ kind: 'key', id, ...(end !== undefined && { end }) })

  it('match by kind and by exact ID or prefix', () => {
    for (const pattern of ['*', 'key/*', 'key/a*', 'key/a/b'])
      assert.ok(matches(pattern, 'a/b'), pattern)
    for (const pattern of ['vm/*', 'key/b*', 'key/a', 'key/a/b/c', 'ke/*']) {
      assert.ok(!matches(pattern, 'a/b'), pattern)
    }
  })

  it('match as a range only if every key matches', () => {
    assert.ok(matches('key/a/*', 'a/', 'a0'))
    assert.ok(matches('key/a/*', 'a/b', 'a/c'))
    assert.ok(!matches('key/a/*', 'a/', 'a1'))
    assert.ok(!matches('key/a/*', 'a/', ''))
    assert.ok(!matches('key/a/b', 'a/b', 'a/b0'))
    assert.ok(matches('key/*', 'a', ''))
    assert.ok(matches('*', 'a', ''))
  })

  it('reject malformed patterns', () => {
    for (const wrong of ['', 'key', 'key/', '/a', 'key/a*b', 'k*/a', 'Key/a', '**']) {
      assert.throws(() => new ResourcePattern(wrong), MalformedPolicy, wrong)
    }
  })
})
