/**
 * Evaluates the commands of Percolator transactions (Peng and Dabek, OSDI 2010) with TiKV's
 * extensions: prewrite, one-phase commit, commit, rollback, CheckTxnStatus and heartbeat. Every
 * command is idempotent and safe if it arrives late.
 */

import type { KeyText } from '../../../chainfire/mvcc/key-text.ts'
import { MAX_LOCK_BYTES, MAX_LOCK_TTL_MS, MAX_LOCKS_PER_REPLY } from '../limits.ts'
import { lockInfo } from '../lock-table.ts'
import { newVersion, type RegionWrite, type VersionRow } from '../rows.ts'
import { nextTs, laterTs, NO_TS, physicalMs } from '../timestamps.ts'
import type { Lock, Mutation, RegionCommand, CommandResult, Timestamp } from '../types.ts'
import { reply, type EvalContext, NEEDS_TIMESTAMP, type Decision, NEEDS_READ } from './verdict.ts'

type Prewrite = Extract<RegionCommand, { op: 'prewrite' }>

interface LockCheck {
  readonly unlocked: readonly UnlockedMutation[]
  readonly foreign: readonly Lock[]
  /** The highest among the transaction's existing locks, and at least `startTs + 1`. */
  readonly minCommitTs: Timestamp
}

interface UnlockedMutation {
  readonly mutation: Mutation
  readonly text: KeyText
}

export function evaluatePrewrite(
  command: Prewrite,
  keyTexts: readonly KeyText[],
  context: EvalContext,
): Decision {
  const { startTs, mutations, onePhase } = command
  const [first] = mutations
  if (first === undefined) return reply(prewritten(NO_TS))
  if (startTs <= context.safePoint) return reply(belowSafePoint(command, first))

  const { unlocked, foreign, minCommitTs } = checkLocks(command, keyTexts, context)
  if (foreign.length > 0) return reply({ op: 'locked', locks: foreign })
  if (unlocked.length === 0) return reply(prewritten(minCommitTs))
  const conflict = findConflict(unlocked, startTs, context)
  if (context.loader.needsRead) return NEEDS_READ
  if (conflict !== undefined) return reply(conflict)

  // If the transaction already holds locks, it started in two phases and must finish that way.
  const canCommit = onePhase && unlocked.length === mutations.length
  if (canCommit) return commitOnePhase(unlocked, keyTexts, startTs, context)
  return lockAll(unlocked, command, laterTs(minCommitTs, nextTs(context.maxReadTs)), context)
}

function checkLocks(
  { startTs, mutations }: Prewrite,
  keyTexts: readonly KeyText[],
  { locks }: EvalContext,
): LockCheck {
  const unlocked: UnlockedMutation[] = []
  const foreign: Lock[] = []
  let minCommitTs = nextTs(startTs)
  for (const [index, mutation] of mutations.entries()) {
    const text = keyTexts[index] as KeyText
    const lock = locks.get(text)
    if (lock === undefined) unlocked.push({ mutation, text })
    else if (lock.startTs === startTs) minCommitTs = laterTs(minCommitTs, lock.minCommitTs)
    else if (foreign.length < MAX_LOCKS_PER_REPLY) foreign.push(lockInfo(lock))
  }
  return { unlocked, foreign, minCommitTs }
}

/** Returns the first conflict, or the transaction's commit if it has already committed. */
function findConflict(
  unlocked: readonly UnlockedMutation[],
  startTs: Timestamp,
  context: EvalContext,
): CommandResult | undefined {
  let conflict: CommandResult | undefined
  for (const { mutation, text } of unlocked) {
    const rows = context.loader.since(mutation.key, text, startTs)
    const found = rows && (checkHistory(mutation, startTs, rows) ?? checkNotExists(mutation, text, startTs, context))
    // A commit record on any key takes precedence over conflicts with later writes.
    if (found?.op === 'prewritten') return found
    conflict ??= found
  }
  return conflict
}

/**
 * Checks the versions at or above `startTs` for the transaction's own outcome or a write conflict.
 */
function checkHistory(
  { key }: Mutation,
  startTs: Timestamp,
  rows: readonly VersionRow[],
): CommandResult | undefined {
  const own = rows.find((row) => isWrittenBy(row, startTs))
  if (own !== undefined) return prewritten(own.commitTs, own.commitTs)
  if (rows.some((row) => isRollbackOf(row, startTs))) return rolledBack({ key }, startTs)
  const newer = rows.find((row) => row.commitTs > startTs && row.kind !== 'rollback')
  return newer && { op: 'conflict', key, reason: 'newer-version', version: newer.commitTs }
}

function checkNotExists(
  { key, action }: Mutation,
  text: KeyText,
  startTs: Timestamp,
  { loader }: EvalContext,
): CommandResult | undefined {
  if (action !== 'insert') return undefined
  const live = loader.live(key, text)
  if (live === undefined || live.version === NO_TS) return undefined
  if (live.expiryMs > 0 && live.expiryMs <= physicalMs(startTs)) return undefined
  return { op: 'conflict', key, reason: 'exists', version: live.version }
}

function commitOnePhase(
  unlocked: readonly UnlockedMutation[],
  keyTexts: readonly KeyText[],
  startTs: Timestamp,
  context: EvalContext,
): Decision {
  const commitTs = context.chooseCommitTs(keyTexts, nextTs(startTs))
  if (commitTs === undefined) return NEEDS_TIMESTAMP
  const writes = unlocked.map(({ mutation }): RegionWrite => {
    const { key, value } = mutation
    const kind = writtenAs(mutation)
    return { row: 'version', version: newVersion({ key, commitTs, startTs, kind, value }) }
  })
  return { type: 'propose', writes, result: prewritten(commitTs, commitTs), commitTs }
}

function lockAll(
  unlocked: readonly UnlockedMutation[],
  { startTs, primary, primaryNamespace, ttlMs }: Prewrite,
  minCommitTs: Timestamp,
  { locks }: EvalContext,
): Decision {
  if (locks.bytes >= MAX_LOCK_BYTES) {
    return { type: 'refuse', error: { reason: 'busy', retryMs: LOCKS_FULL_RETRY_MS } }
  }
  const shared = {
    primary,
    primaryNamespace,
    startTs,
    ttlMs: Math.min(ttlMs, MAX_LOCK_TTL_MS),
    minCommitTs,
  }
  const writes = unlocked.map(({ mutation }): RegionWrite => {
    const { key, value } = mutation
    return { row: 'lock', lock: { ...shared, key, value, action: writtenAs(mutation) } }
  })
  return { type: 'propose', writes, result: prewritten(minCommitTs) }
}

const LOCKS_FULL_RETRY_MS = 500

const prewritten = (minCommitTs: Timestamp, committed?: Timestamp): CommandResult => ({
  op: 'prewritten',
  committed,
  minCommitTs,
})

const writtenAs = ({ action }: Mutation): 'put' | 'delete' | 'lock' =>
  action === 'insert' ? 'put' : action

export const isRollbackOf = (row: VersionRow, startTs: Timestamp): boolean =>
  row.commitTs === startTs && (row.kind === 'rollback' || row.overlapped)

/**
 * Whether the transaction wrote this version. A plain write may have the same `startTs`, but then
 * it equals its `commitTs`.
 */
export const isWrittenBy = (row: VersionRow, startTs: Timestamp): boolean =>
  row.startTs === startTs && row.commitTs !== startTs

/**
 * GC may have removed the transaction's records. An earlier one-phase attempt may have committed,
 * whereas a prewrite alone cannot have.
 */
const belowSafePoint = ({ onePhase, startTs }: Prewrite, first: Mutation): CommandResult =>
  onePhase ? { op: 'undetermined' } : rolledBack(first, startTs)

const rolledBack = ({ key }: Pick<Mutation, 'key'>, startTs: Timestamp): CommandResult => ({
  op: 'conflict',
  key,
  reason: 'rolled-back',
  version: startTs,
})
