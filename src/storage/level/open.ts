/** Opens a store directory: LevelDB together with the segment files. */

import { promisify } from 'node:util'
import type { Log } from '../../base/ports.ts'
import { SHARD_ROWS, shardOfRow } from '../keyspace.ts'
import { CorruptRecord, DamagedStore } from '../record.ts'
import { SEGMENT_LIMITS, ShardStore } from '../segments/shard-store.ts'
import type { Store } from '../store.ts'
import {
  type LevelStore,
  type LevelStoreOptions,
  openLevelStore,
  StoreOpenError,
} from './level-store.ts'
import { DiskSegmentFiles, listSegments } from './segment-files.ts'

interface OpenOptions extends LevelStoreOptions {
  readonly log: Log
}

/**
 * Opens LevelDB and moves the rows of all segments into it. No shard may be running. Throws
 * `StoreOpenError`.
 */
export async function openWholeStore(options: OpenOptions): Promise<LevelStore> {
  const level = await openLevelStore(options)
  return closeOnError(level, options, async () => {
    const range = { ...SHARD_ROWS, reverse: true }
    const page = await promisify(level.scan.bind(level))(range, { rows: 1, bytes: 1 })
    const lastShard = Math.max(
      ...(page?.rows ?? []).map(([key]) => shardOfRow(key)),
      ...listSegments(options.directory).map(({ shard }) => shard),
    )
    for (let shard = 0; shard <= lastShard; shard++) {
      const files = new DiskSegmentFiles(options, shard)
      try {
        const store = recoverShard(level, files, shard, options.log)
        await promisify(store.retireAll.bind(store))()
      } finally {
        files.close()
      }
    }
    return level
  })
}

/**
 * Opens the store of one shard. Shard 0 must be first. It empties the segments of all shards, because
 * the number of shards, and with it the shard of each group, may have changed. Throws `StoreOpenError`.
 */
export async function openShardStore(
  options: OpenOptions & { readonly shard: number },
): Promise<{ readonly store: Store; close(): Promise<void> }> {
  const { shard, log } = options
  const level = await (shard === 0 ? openWholeStore(options) : openLevelStore(options))
  return closeOnError(level, options, async () => {
    const files = new DiskSegmentFiles(options, shard)
    const store = recoverShard(level, files, shard, log)
    store.startReclaiming()
    const close = async (): Promise<void> => {
      await new Promise<void>((resolve) => store.close(resolve))
      files.close()
      await level.close()
    }
    return { store, close }
  })
}

const recoverShard = (
  store: LevelStore,
  files: DiskSegmentFiles,
  shard: number,
  log: Log,
): ShardStore => new ShardStore({ store, files, shard, log, limits: SEGMENT_LIMITS })

async function closeOnError<T>(
  level: LevelStore,
  { directory }: OpenOptions,
  recover: () => Promise<T>,
): Promise<T> {
  try {
    return await recover()
  } catch (error) {
    await level.close()
    const { message } = error as Error
    throw new StoreOpenError(
      error instanceof DamagedStore || error instanceof CorruptRecord
        ? `${message}; start with --rejoin to resynchronize from the other nodes`
        : `the store in ${directory} cannot be opened: ${message}`,
    )
  }
}
