import { type Bytes, equalBytes } from '../../../../base/bytes.ts'
import type { KeyText } from '../../../chainfire/mvcc/key-text.ts'
import { MAX_WRITE_BYTES } from '../limits.ts'
import { lockBytes } from '../lock-table.ts'
import { type LockRow, newVersion, type RegionWrite, type VersionRow } from '../rows.ts'
import type { RegionCommand, CommandResult, Timestamp } from '../types.ts'
import { isWrittenBy, isRollbackOf } from './prewrite.ts'
import { reply, type EvalContext, type Decision, NEEDS_READ } from './verdict.ts'

type Commit = Extract<RegionCommand, { op: 'commit' }>
type Rollback = Extract<RegionCommand, { op: 'rollback' }>

/**
 * Turns locks into versions, starting at `keys[from]`. Earlier entries committed the keys before
 * that.
 */
export function evaluateCommit(
  { startTs, commitTs, keys }: Commit,
  keyTexts: readonly KeyText[],
  context: EvalContext,
  from: number,
): Decision {
  const result: CommandResult = { op: 'committed' }
  const writes: RegionWrite[] = []
  let conflict: CommandResult | undefined
  let bytes = 0
  let index = from
  for (; index < keys.length && bytes < MAX_WRITE_BYTES; index++) {
    const key = keys[index] as Bytes
    const lock = ownLock(keyTexts[index] as KeyText, startTs, context)
    if (lock !== undefined) {
      conflict ??= checkCommitTs(lock, commitTs)
      writes.push(committedRow(lock, commitTs), { row: 'unlock', key })
      bytes += lockBytes(lock)
    } else {
      conflict ??= checkMissingLock(key, keyTexts[index] as KeyText, startTs, context)
    }
  }
  if (context.loader.needsRead) return NEEDS_READ
  if (conflict !== undefined) return reply(conflict)
  if (index < keys.length) return { type: 'propose', writes, result, resumeIndex: index }
  return writes.length === 0 ? reply(result) : { type: 'propose', writes, result }
}

export function evaluateRollback(
  { startTs, keys }: Rollback,
  keyTexts: readonly KeyText[],
  context: EvalContext,
): Decision {
  const writes: RegionWrite[] = []
  let conflict: CommandResult | undefined
  for (const [index, key] of keys.entries()) {
    const rollback = rollbackKey(key, keyTexts[index] as KeyText, startTs, context)
    if ('commitTs' in rollback) conflict ??= alreadyCommitted(key, rollback.commitTs)
    else writes.push(...rollback.writes)
  }
  if (context.loader.needsRead) return NEEDS_READ
  if (conflict !== undefined) return reply(conflict)
  const result: CommandResult = { op: 'rolled-back' }
  return writes.length === 0 ? reply(result) : { type: 'propose', writes, result }
}

export function ownLock(text: KeyText, startTs: Timestamp, { locks }: EvalContext): LockRow | undefined {
  const lock = locks.get(text)
  return lock?.startTs === startTs ? lock : undefined
}

/**
 * Looks up the outcome of a transaction that has no lock on the key. Returns undefined if there is
 * no record, or if the versions are not loaded yet.
 */
export function findOutcome(
  key: Bytes,
  text: KeyText,
  startTs: Timestamp,
  context: EvalContext,
): { readonly commitTs: Timestamp } | 'rolled-back' | undefined {
  const rows = context.loader.since(key, text, startTs)
  if (rows === undefined) return undefined
  const own = rows.find((row) => isWrittenBy(row, startTs))
  if (own !== undefined) return { commitTs: own.commitTs }
  return rows.some((row) => isRollbackOf(row, startTs)) ? 'rolled-back' : undefined
}

/**
 * Returns the writes that roll a transaction back on one key, or its commit timestamp if it has
 * committed. The rollback record rejects a delayed prewrite. It is unnecessary at or below the safe
 * point, where all prewrites are rejected.
 */
export function rollbackKey(
  key: Bytes,
  text: KeyText,
  startTs: Timestamp,
  context: EvalContext,
): { readonly writes: readonly RegionWrite[] } | { readonly commitTs: Timestamp } {
  const locked = ownLock(text, startTs, context) !== undefined
  const rows = context.loader.since(key, text, startTs)
  if (rows === undefined) return { writes: [] }
  const status = locked ? undefined : findOutcome(key, text, startTs, context)
  if (status !== undefined) return status === 'rolled-back' ? { writes: [] } : status
  const writes: RegionWrite[] = locked ? [{ row: 'unlock', key }] : []
  if (startTs > context.safePoint) writes.push(rollbackRow(key, startTs, rows))
  return { writes }
}

/** If a version already has this timestamp, flags it instead (TiKV's overlapped rollback). */
function rollbackRow(key: Bytes, startTs: Timestamp, rows: readonly VersionRow[]): RegionWrite {
  const same = rows.find(({ commitTs }) => commitTs === startTs)
  const version: VersionRow =
    same === undefined
      ? newVersion({ key, commitTs: startTs, kind: 'rollback' })
      : { ...same, overlapped: true }
  return { row: 'version', version }
}

function committedRow(lock: LockRow, commitTs: Timestamp): RegionWrite {
  const { key, startTs, action: kind, value } = lock
  const isPrimary = equalBytes(key, lock.primary)
  return { row: 'version', version: newVersion({ key, commitTs, startTs, kind, value, isPrimary }) }
}

function checkCommitTs({ key, minCommitTs }: LockRow, commitTs: Timestamp): CommandResult | undefined {
  if (commitTs >= minCommitTs) return undefined
  return { op: 'conflict', key, reason: 'commit-too-low', version: minCommitTs }
}

/** A missing lock is a conflict unless the key is already committed. */
function checkMissingLock(
  key: Bytes,
  text: KeyText,
  startTs: Timestamp,
  context: EvalContext,
): CommandResult | undefined {
  const status = findOutcome(key, text, startTs, context)
  if (status !== undefined && status !== 'rolled-back') return undefined
  return { op: 'conflict', key, reason: 'rolled-back', version: startTs }
}

const alreadyCommitted = (key: Bytes, commitTs: Timestamp): CommandResult => ({
  op: 'conflict',
  key,
  reason: 'committed',
  version: commitTs,
})
