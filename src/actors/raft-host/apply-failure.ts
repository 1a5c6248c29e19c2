/**
 * Names a committed entry whose application threw. The error then restarts the actor, which discards the
 * half-changed state and everything it was about to write or answer. docs/recovery.md is the operator's side.
 */

import type { GroupId } from '../../base/ids.ts'
import { RollingHash } from '../../core/kv/rolling-hash.ts'
import type { Entry } from '../../core/raft/types.ts'
import type { Context } from '../../runtime/actor.ts'
import { CorruptRecord } from '../../storage/record.ts'

/** 14 hex digits over index, term and data. `skip-entry` requires it, so a typo cannot skip another entry. */
export function entryChecksum({ index, term, data }: Entry): string {
  const hash = new RollingHash()
  hash.number(index)
  hash.number(term)
  hash.bytes(data)
  return hash.value.toString(16).padStart(14, '0')
}

/**
 * Runs `apply`, which applies `entries`, and rethrows its error after logging the entry. Among several entries the
 * failing one is not known, because their rows are encoded together. After the restart Raft hands them out one
 * at a time, so the next failure names it.
 */
export function reportingFailure(
  group: GroupId,
  entries: readonly Entry[],
  context: Context,
  apply: () => void,
): void {
  try {
    apply()
  } catch (error) {
    const [entry] = entries
    // A corrupt record is this member's disk, not the entry: skipping it would make the member diverge.
    if (entry !== undefined && entries.length === 1 && !(error instanceof CorruptRecord)) {
      const { index, term, kind } = entry
      const skip = `--group ${group} --index ${index} --checksum ${entryChecksum(entry)}`
      const command = kind === 'data' ? `plasma skip-entry -c CONFIG ${skip}` : undefined
      context.log.error(
        { group, index, term, kind, error: String(error), command },
        'a committed entry cannot be applied; see docs/recovery.md',
      )
    }
    throw error
  }
}
