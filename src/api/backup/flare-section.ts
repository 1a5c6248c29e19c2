/** Reads FlareDB's section of a backup. */

import { decodeChange, WINDOW_KEY, windowRecord } from '../../actors/flaredb/system-records.ts'
import { keyText } from '../../base/bytes.ts'
import type { NodeName } from '../../base/ids.ts'
import type { NamespaceRecord } from '../../core/flaredb/placement/records.ts'
import type { FlareRecord, RecordOf } from '../../formats/backup/records.ts'
import { statusOf } from '../flaredb/calls.ts'
import type { AsyncFlareRouter, Outcome } from '../flaredb/router/async-router.ts'
import type { BackupLimits, KnownCluster } from '../flaredb/router/backup-reader.ts'
import { unavailable } from './errors.ts'
import type { GroupSectionDeps } from './group-section.ts'

/** What the backup's own copy of the system group says about FlareDB. */
export class SystemRecords implements KnownCluster {
  readonly namespaces: NamespaceRecord[] = []
  windowEndMs = 0
  readonly nodes: () => NodeName[]

  constructor({ node, roster }: Pick<GroupSectionDeps, 'node' | 'roster'>) {
    this.nodes = () => [...new Set([node, ...(roster()?.members ?? []).map(({ name }) => name)])]
  }

  add(pairs: RecordOf<'pairs'>['pairs']): void {
    for (const { key, value } of pairs) {
      const name = keyText(key)
      if (name === WINDOW_KEY) this.windowEndMs = windowRecord.decode(value).endMs
      const change = name.startsWith('flare/namespace/') ? decodeChange(name, value) : undefined
      if (change?.type === 'namespace' && change.value) this.namespaces.push(change.value)
    }
  }
}

/**
 * Reads one page per record, on demand. `flare` is undefined if FlareDB is disabled. Throws `Status`.
 *
 * @param preceding Records that come first in the file, but are read after the timestamp is chosen.
 */
export async function* flareRecords<Preceding = never>(
  flare: AsyncFlareRouter | undefined,
  known: KnownCluster,
  limits?: BackupLimits,
  preceding: AsyncIterable<Preceding> | readonly Preceding[] = [],
): AsyncGenerator<Preceding | FlareRecord, void> {
  if (flare === undefined) return yield* preceding
  const reader = flare.backup(known, limits)
  const pin = () => new Promise<void>((resolve) => reader.pin(resolve))
  try {
    await pin()
    for await (const record of preceding) {
      yield record
      await pin()
    }
    for (;;) {
      const outcome = await new Promise<Outcome<FlareRecord | undefined>>((resolve) =>
        reader.next(resolve),
      )
      if (!outcome.ok)
        throw unavailable(`cannot read FlareDB (${statusOf(outcome.problem).message})`)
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
