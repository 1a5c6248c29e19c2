/**
 * Checks write results against the committed versions. A rejected write is never applied, an
 * acknowledged one exactly once at the returned version, and an indeterminate one at most once.
 * Transactions apply atomically at one timestamp. Values are unique within a run, so they identify
 * their writes.
 */

import type { VersionObserver } from '../../engine/checkers/regions/version-observer.ts'
import { shownBy, type Violation } from '../../engine/report.ts'
import {
  type FlareCall,
  isIndeterminate,
  type TxnCall,
  type WriteCall,
} from '../workload/history.ts'

/** The router repeats an idempotent request for longer than this. */
const RETRIES_US = 1_000_000

type Write = TxnCall['writes'][number]

export function checkAtomicity(
  calls: readonly FlareCall[],
  versions: VersionObserver,
): Violation[] {
  return calls.flatMap((call) => {
    const writeProblem = call.type === 'write' ? checkWrite(call, versions) : undefined
    const message = call.type === 'txn' ? checkTxn(call, versions) : writeProblem
    return message === undefined ? [] : [violation(call, message)]
  })
}

function checkWrite(call: WriteCall, versions: VersionObserver): string | undefined {
  const { key, value, expect, outcome } = call
  // Before its deadline, the router gives up on a session write only if the region has lost the result.
  // A conditional write is also undetermined after a mismatch, because a lost attempt may still apply.
  if (expect === undefined && (call.undeterminedAfterUs ?? RETRIES_US) < RETRIES_US)
    return `the session forgot the write of ${key}`
  if (expect !== undefined && outcome !== undefined && 'type' in outcome) {
    const before = outcome.type === 'written' ? versions.at(key, outcome.version - 1n) : undefined
    const current =
      outcome.type === 'mismatch'
        ? outcome.found
        : before?.value === undefined
          ? 0n
          : before.commitTs
    if ((current === expect) !== (outcome.type === 'written'))
      return `a write that expected ${key} at ${expect} found ${current}, and got the result ${outcome.type}`
  }
  if (value === undefined) return undefined
  const found = commitsOf({ key, value }, versions)
  if (found.length > 1) return `${value} was written to ${key} ${found.length} times`
  if (isIndeterminate(call) || outcome === undefined) return undefined
  if ('type' in outcome && outcome.type === 'written') {
    if (found.length === 0) return `${value} was acknowledged but never written to ${key}`
    return found[0] === outcome.version
      ? undefined
      : `${value} was acknowledged at ${outcome.version} but written at ${found[0]}`
  }
  const reason = 'reason' in outcome ? outcome.reason : 'a mismatch'
  return found.length === 0
    ? undefined
    : `${value} was rejected (${reason}) but written at ${found[0]}`
}

function checkTxn(call: TxnCall, versions: VersionObserver): string | undefined {
  const { writes, outcome } = call
  if (writes.length === 0) return undefined
  const found = writes.map((write) => commitsOf(write, versions))
  const commitTimestamps = new Set(found.flat())
  const writtenKeys = found.filter((commits) => commits.length > 0).length
  if (found.some(({ length }) => length > 1)) return 'a transaction wrote a key twice'
  if (writtenKeys > 0 && writtenKeys < writes.length) {
    return `transaction ${call.startTs} wrote only ${writtenKeys} of ${writes.length} keys`
  }
  if (commitTimestamps.size > 1)
    return `transaction ${call.startTs} was written at both ${[...commitTimestamps].join(' and ')}`
  if (isIndeterminate(call) || outcome === undefined) return undefined
  const [commitTs] = commitTimestamps
  if ('type' in outcome && outcome.type === 'committed') {
    return commitTs === outcome.commitTs
      ? undefined
      : `a transaction committed at ${outcome.commitTs} but was written at ${commitTs}`
  }
  return commitTs === undefined ? undefined : `an aborted transaction was written at ${commitTs}`
}

const commitsOf = ({ key, value }: Write, versions: VersionObserver): bigint[] =>
  versions
    .historyOf(key)
    .filter((each) => each.value === value)
    .map(({ commitTs }) => commitTs)

const violation = (call: FlareCall, message: string): Violation => ({
  invariant: 'flare.once',
  message: `${call.client}: ${message}`,
  ...shownBy(call),
})
