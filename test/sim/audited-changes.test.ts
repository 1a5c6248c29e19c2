/** The check of administrative changes and their records finds what it is for, in small histories that are wrong in one way each. */

import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { checkAuditedChanges, type Told } from '../../sim/iam/audited-changes.ts'
import { Timeline } from '../../sim/engine/checkers/timeline.ts'
import { accompanying, HEAD_KEY, type LedgerPut } from '../../src/actors/iam/rows.ts'
import type { Bytes } from '../../src/base/bytes.ts'
import { bytes } from '../support/requests.ts'

const NOTE = { atMs: 1, actor: 'user/ada', action: 'iam:role:create', target: '', source: '' }
const ROWS: readonly LedgerPut[] = [{ key: 'iam/role/a', value: bytes('1') }]

/** One change for each reason; `alter` may leave out or add rows of its transaction. */
function after(
  reasons: readonly string[],
  told: Told,
  alter: (rows: readonly LedgerPut[]) => readonly LedgerPut[] = (rows) => rows,
): readonly string[] {
  const past = new Timeline()
  let head: Bytes | undefined
  for (const [at, reason] of reasons.entries()) {
    const all = [...ROWS, ...accompanying(head, ROWS, { ...NOTE, reason })]
    head = all.find(({ key }) => key === HEAD_KEY)?.value
    const modRevision = at + 2
    const events = alter(all).map(({ key, value = bytes('') }) => ({
      type: 'put' as const,
      kv: { key: bytes(key), value, createRevision: 2, modRevision, version: 1, lease: 0n },
      previousRevision: 0,
    }))
    past.append(modRevision, events)
  }
  return checkAuditedChanges(past, told).map(({ sentence }) => sentence)
}

const without =
  (prefix: string) =>
  (rows: readonly LedgerPut[]): readonly LedgerPut[] =>
    rows.filter(({ key }) => !key.startsWith(prefix))

describe('changes and their records', () => {
  it('in order are found so, whatever those know who asked', () => {
    const told = new Map([
      ['a', 'made'],
      ['b', 'unknown'],
      ['c', 'unknown'],
      ['d', 'refused'],
    ] as const)
    assert.deepEqual(after(['a', 'b'], told), [])
  })

  it('are missed, each without the other', () => {
    const told: Told = new Map()
    assert.deepEqual(after(['a'], told, without('iam-audit/')), [
      'iam/role/a was changed without a record',
    ])
    assert.deepEqual(after(['a'], told, without('iam/role/')), [
      'record 1 tells of a change of iam/role/a that was not made',
    ])
  })

  it('must be what was told: once, or not at all', () => {
    assert.deepEqual(after(['a', 'a'], new Map([['a', 'made']])), [
      'a was made, and there are 2 records of it',
    ])
    assert.deepEqual(after(['a'], new Map([['a', 'refused']])), [
      'a was refused, and there are 1 records of it',
    ])
    assert.deepEqual(after([], new Map([['a', 'made']])), [
      'a was made, and there are 0 records of it',
    ])
  })
})
