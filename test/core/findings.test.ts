/** What the findings of several nodes say together. */

import assert from 'node:assert/strict'
import { it } from 'node:test'
import { findingOf, mergeAcrossNodes } from '../../src/core/health/findings.ts'

const only = (node: string, ca: string) => findingOf('one-ca', node, `it trusts only the CA ${ca}`)
const shown = (...all: Parameters<typeof mergeAcrossNodes>[0]) =>
  mergeAcrossNodes(all).map(({ cause, subject }) => `${cause} ${subject}`)

it('names the CA of each node only if the nodes differ, and warns if one was left behind', () => {
  assert.deepEqual(shown(only('n1', 'new'), only('n2', 'new')), [])
  assert.deepEqual(shown(findingOf('several-cas', 'n1', 'both'), only('n2', 'old')), [
    'one-ca n2',
    'several-cas n1',
  ])
  assert.deepEqual(shown(only('n1', 'new'), only('n2', 'old')), [
    'different-cas certificates',
    'one-ca n1',
    'one-ca n2',
  ])
})
