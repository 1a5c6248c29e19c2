/** FlareDB's part of a backup. `flare` is undefined on a node with `flare.enabled: false`. */

import type { FlareRecord } from '../../formats/backup/records.ts'
import { statusOf } from '../flaredb/calls.ts'
import type { AsyncFlareRouter, Outcome } from '../flaredb/router/async-router.ts'

/** Reads one page per record, on demand. Throws `Status`. */
export async function* flareRecords(
  flare: AsyncFlareRouter | undefined,
): AsyncGenerator<FlareRecord, void> {
  if (flare === undefined) return
  const reader = flare.backup()
  try {
    for (;;) {
      const outcome = await new Promise<Outcome<FlareRecord | undefined>>((resolve) =>
        reader.next(resolve),
      )
      if (!outcome.ok) throw statusOf(outcome.problem)
      if (outcome.value === undefined) return
      yield outcome.value
    }
  } finally {
    reader.close()
  }
}

/**
 * The size of all regions by their last heartbeats, or 0 if it is unknown. It includes old versions,
 * which a backup leaves out.
 */
export async function estimateFlareBytes(flare: AsyncFlareRouter | undefined): Promise<number> {
  const outcome = await flare?.namespaces(undefined)
  return outcome?.ok ? outcome.value.reduce((sum, { bytes }) => sum + bytes, 0) : 0
}
