import { equalBytes } from '../../../../base/bytes.ts'
import type { KeyText } from '../../../chainfire/mvcc/key-text.ts'
import { MAX_LOCK_TTL_MS } from '../limits.ts'
import type { LockRow, RegionWrite } from '../rows.ts'
import { nextTs, physicalMs } from '../timestamps.ts'
import type { RegionCommand, CommandResult, Timestamp } from '../types.ts'
import { findOutcome, ownLock, rollbackKey } from './finish.ts'
import { reply, type EvalContext, type Decision, NEEDS_READ } from './verdict.ts'

type CheckTxnStatus = Extract<RegionCommand, { op: 'check-txn' }>
type TxnHeartbeat = Extract<RegionCommand, { op: 'txn-alive' }>

const ROLLED_BACK: CommandResult = { op: 'txn-is', status: 'rolled-back', commitTs: undefined, ttlMs: 0 }

/**
 * CheckTxnStatus: reports a transaction's status from its primary key, and rolls it back if its
 * lock has expired or is missing.
 */
export function evaluateCheckTxnStatus(command: CheckTxnStatus, text: KeyText, context: EvalContext): Decision {
  const { primary, startTs, now, readerTs } = command
  const lock = ownLock(text, startTs, context)
  if (lock !== undefined && !(isExpired(lock, now) && isPrimary(lock))) return pushMinCommitTs(lock, readerTs)
  if (lock === undefined) {
    const finished = finishedStatus(command, text, context)
    if (finished !== undefined) return finished
  }
  const rollback = rollbackKey(primary, text, startTs, context)
  if (context.loader.needsRead) return NEEDS_READ
  const writes = 'writes' in rollback ? rollback.writes : []
  if (writes.length === 0) return reply(ROLLED_BACK)
  return { type: 'propose', writes, result: ROLLED_BACK }
}

/** TxnHeartBeat: extends the TTL of the primary lock. */
export function evaluateTxnHeartbeat(command: TxnHeartbeat, text: KeyText, context: EvalContext): Decision {
  const lock = ownLock(text, command.startTs, context)
  if (lock === undefined) return finishedStatus(command, text, context) ?? reply(ROLLED_BACK)
  const ttlMs = Math.min(command.ttlMs, MAX_LOCK_TTL_MS)
  return ttlMs <= lock.ttlMs ? reply(aliveStatus(lock)) : rewriteLock({ ...lock, ttlMs })
}

function finishedStatus(
  { primary, startTs }: Pick<CheckTxnStatus, 'primary' | 'startTs'>,
  text: KeyText,
  context: EvalContext,
): Decision | undefined {
  const status = findOutcome(primary, text, startTs, context)
  if (context.loader.needsRead) return NEEDS_READ
  if (status === undefined) return undefined
  if (status === 'rolled-back') return reply(ROLLED_BACK)
  return reply({ op: 'txn-is', status: 'committed', commitTs: status.commitTs, ttlMs: 0 })
}

/** Forces a live transaction to commit above the reader, which can then bypass its locks. */
function pushMinCommitTs(lock: LockRow, reader: Timestamp | undefined): Decision {
  if (reader === undefined || lock.minCommitTs > reader) return reply(aliveStatus(lock))
  return rewriteLock({ ...lock, minCommitTs: nextTs(reader) })
}

function rewriteLock(lock: LockRow): Decision {
  const writes: RegionWrite[] = [{ row: 'lock', lock }]
  return { type: 'propose', writes, result: aliveStatus(lock) }
}

const aliveStatus = ({ ttlMs }: LockRow): CommandResult => ({
  op: 'txn-is',
  status: 'alive',
  commitTs: undefined,
  ttlMs,
})

/** Uses only the oracle's clock. */
const isExpired = ({ startTs, ttlMs }: LockRow, now: Timestamp): boolean =>
  physicalMs(now) > physicalMs(startTs) + ttlMs

/** Only the primary lock decides a transaction, so an expired secondary is not rolled back. */
const isPrimary = ({ key, primary }: LockRow): boolean => equalBytes(key, primary)
