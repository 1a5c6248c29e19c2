/**
 * Keeps a node's list of revoked certificates current. The cluster's list is a record of the system
 * group (`src/api/membership/revocations.ts`). The node also keeps a copy in its data directory, so
 * that it refuses those certificates from its first moment, and when it cannot reach a majority.
 */

import { existsSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { REVOCATIONS_KEY, revocationsIn } from '../api/membership/revocations.ts'
import type { RecordStore } from '../api/records/record-store.ts'
import { tryUpdateFile } from '../base/best-effort.ts'
import type { Log } from '../base/ports.ts'
import { withDirectoryErrors, writeAtomically } from './disk/data-directory.ts'

const FILE = 'revoked-certificates'
const POLL_MS = 2000

/** Returns the IDs in the data directory's copy. Throws `NodeError`. */
export function readRevoked(data: string): string[] {
  const file = join(data, FILE)
  return withDirectoryErrors(data, () =>
    existsSync(file) ? readFileSync(file, 'utf8').split('\n').filter(Boolean) : [],
  )
}

export interface RevocationDeps {
  readonly records: Pick<RecordStore, 'read'>
  /** The node's data directory. */
  readonly data: string
  /** The IDs that the node refuses already. */
  readonly known: readonly string[]
  readonly log: Log
  /** Is called with all IDs, whenever there is a new one. */
  onChange(revoked: readonly string[]): void
}

/** Polls until `signal` aborts. */
export async function watchRevocations(deps: RevocationDeps, signal: AbortSignal): Promise<void> {
  const { records, data, log } = deps
  const revoked = new Set(deps.known)
  const file = join(data, FILE)
  // The first read needs no majority, because a restored node has the record but no copy of it.
  for (let mayBeStale = true; !signal.aborted; mayBeStale = false) {
    const found = await records.read([REVOCATIONS_KEY], mayBeStale)
    if (signal.aborted) return
    const added = (found.ok ? revocationsIn(found.value) : []).filter(({ id }) => !revoked.has(id))
    for (const { id } of added) revoked.add(id)
    if (added.length > 0) {
      deps.onChange([...revoked])
      log.info({ added: added.length, revoked: revoked.size }, 'certificates were revoked')
      tryUpdateFile(file, log, () => writeAtomically(file, `${[...revoked].join('\n')}\n`))
    }
    await sleep(found.ok && !mayBeStale ? POLL_MS : POLL_MS / 10, undefined, { ref: false })
  }
}
