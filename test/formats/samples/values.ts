/** Values that several samples share. */

import assert from 'node:assert/strict'
import { type Bytes, keyBytes } from '../../../src/base/bytes.ts'
import { groupId, peerId } from '../../../src/base/ids.ts'
import { createEntry } from '../../../src/core/raft/entry.ts'
import type { Configuration, Entry } from '../../../src/core/raft/types.ts'
import { GroupKeys } from '../../../src/storage/keyspace.ts'
import type { Row, StoreOp } from '../../../src/storage/store.ts'

export const group = groupId('group')
export const keys = new GroupKeys(group)
export const key = keyBytes('k\0ey')
export const value = keyBytes('value')
export const secret = 'the cluster secret'

/** Stands in for random bytes. */
export const counting = (length: number, first = 1): Bytes =>
  Uint8Array.from({ length }, (_, i) => first + i)

export const configuration: Configuration = {
  voters: [peerId(1), peerId(2)],
  outgoing: [peerId(3)],
  learners: [peerId(4)],
  autoLeave: true,
}

export const entries: readonly Entry[] = [
  createEntry(1, 4, 'noop', new Uint8Array()),
  createEntry(2, 5, 'data', value),
  createEntry(3, 6, 'config', key),
]

export function rowOf(op: StoreOp | undefined): Row {
  assert.ok(op?.type === 'put')
  return [op.key, op.value]
}
