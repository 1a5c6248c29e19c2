import type { Bytes } from '../../../../base/bytes.ts'
import { type KeyText, keyText } from '../../../chainfire/mvcc/key-text.ts'
import type { RegionCommand, Timestamp } from '../types.ts'
import type { VersionLoader } from './knowledge.ts'
import type { LatchOwner } from './latches.ts'
import type { RangeScan } from './looks.ts'
import type { Proposal } from './verdict.ts'

/** The state of one command in the evaluator. */
export interface Task extends LatchOwner {
  readonly taskId: number
  readonly command: RegionCommand
  readonly bytes: number
  readonly loader: VersionLoader
  /** The command's keys, in its order and with duplicates. */
  commandKeys: readonly KeyText[]
  /** The distinct keys, for latching. */
  keyTexts: readonly KeyText[]
  blocked: number
  ts: Timestamp
  /** The number of timestamps used so far. */
  timestampCount: number
  pendingReads: number
  awaitingTimestamp: boolean
  /** Set while the task's entry is proposed but not applied. */
  proposal: Proposal | undefined
  /** The index of the next key, for a commit that spans several entries. */
  resumeIndex: number
  /** Set for range commands. */
  scan: RangeScan | undefined
}

export function newTask(
  taskId: number,
  command: RegionCommand,
  ts: Timestamp,
  loader: VersionLoader,
): Task {
  const keys = keysOf(command)
  const commandKeys = keys.map((key) => keyText(key))
  return {
    taskId,
    command,
    bytes: bytesOf(command, keys),
    loader,
    commandKeys,
    keyTexts: distinct(commandKeys),
    blocked: 0,
    ts,
    timestampCount: 1,
    pendingReads: 0,
    awaitingTimestamp: false,
    proposal: undefined,
    resumeIndex: 0,
    scan: undefined,
  }
}

export const distinct = (keyTexts: readonly KeyText[]): readonly KeyText[] =>
  keyTexts.length < 2 ? keyTexts : [...new Set(keyTexts)]

/** Returns no keys for range commands. */
export function keysOf(command: RegionCommand): readonly Bytes[] {
  switch (command.op) {
    case 'write':
      return command.ops.map(({ key }) => key)
    case 'prewrite':
      return command.mutations.map(({ key }) => key)
    case 'commit':
    case 'rollback':
      return command.keys
    case 'check-txn':
    case 'txn-alive':
      return [command.primary]
    case 'delete-range':
    case 'collect':
      return []
  }
}

function bytesOf(command: RegionCommand, keys: readonly Bytes[]): number {
  let bytes = 0
  for (const key of keys) bytes += key.length
  if (command.op === 'write') for (const { value } of command.ops) bytes += value.length
  if (command.op === 'prewrite') for (const { value } of command.mutations) bytes += value.length
  return bytes
}
