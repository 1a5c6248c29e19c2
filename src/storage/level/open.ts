/** Opens a store directory: LevelDB together with the segment files. */

import { promisify } from 'node:util'
import type { GroupId } from '../../base/ids.ts'
import type { Log } from '../../base/ports.ts'
import { SHARD_ROWS, shardOfRow } from '../keyspace.ts'
import { CorruptRecord, DamagedStore, explainStoreError } from '../record.ts'
import type { Series } from '../segments/files.ts'
import { logMoves, ShardStore, STORE_LIMITS } from '../shard-store.ts'
import type { Store } from '../store.ts'
import type { OpenArea } from '../values/area.ts'
import {
  type LevelStore,
  type LevelStoreOptions,
  openLevelStore,
  StoreOpenError,
} from './level-store.ts'
import { DiskSegmentFiles, listSegments } from './segment-files.ts'

interface OpenOptions extends LevelStoreOptions {
  readonly log: Log
  /** See `ShardStore`. */
  readonly areas?: readonly OpenArea[]
  requiredFreeBytes?(): number
}

export interface OpenStore {
  readonly store: Store
  close(): Promise<void>
}

/**
 * Opens the store of one shard. Shard 0 must be first. It checks the segments of all shards, and
 * moves each log to the shard that `shardOf` names, because their number may have changed. Throws
 * `StoreOpenError`.
 */
export async function openShardStore(
  options: OpenOptions & { readonly shard: number; shardOf(group: GroupId): number },
): Promise<OpenStore> {
  const sharedAreas = options.areas?.filter(({ writer }) => writer.count > 1) ?? []
  const sharedRanges = sharedAreas.map(({ range }) => range)
  const level = await openLevelStore({ ...options, sharedRanges })
  return closeOnError(level, options, async () => {
    if (options.shard === 0) await placeLogs(level, options, options.shardOf)
    const { store, close } = recoverShard(level, options, options.shard)
    await promisify(store.checkValueFiles.bind(store))().catch(async (error: unknown) => {
      await close()
      throw error
    })
    store.startReclaiming()
    const garbageCheck = setInterval(() => store.checkGarbage(), STORE_LIMITS.checkMs).unref()
    return {
      store,
      close() {
        clearInterval(garbageCheck)
        return close().then(() => level.close())
      },
    }
  })
}

/**
 * Opens the rows and logs of all shards as one store. No shard may be running. Throws
 * `StoreOpenError`.
 */
export async function openWholeStore(options: OpenOptions): Promise<OpenStore> {
  const level = await openLevelStore(options)
  return closeOnError(level, options, async () => {
    await placeLogs(level, options, () => 0)
    const { store, close } = recoverShard(level, options, 0)
    return {
      store,
      async close() {
        await close()
        // Damage at the end of LevelDB's log would be dropped as a torn write, but not in a table.
        await level.flush().finally(() => level.close())
      },
    }
  })
}

async function placeLogs(
  level: LevelStore,
  options: OpenOptions,
  shardOf: (group: GroupId) => number,
): Promise<void> {
  const page = await promisify(level.scan.bind(level))(
    { ...SHARD_ROWS, reverse: true },
    { rows: 1, bytes: 1 },
  )
  const lastShard = Math.max(
    ...(page?.rows ?? []).map(([key]) => shardOfRow(key)),
    ...listSegments(options.directory).map(({ series }) =>
      typeof series === 'string' ? 0 : series,
    ),
  )
  const opened: ReturnType<typeof recoverShard>[] = []
  const storeOf = (shard: number): ShardStore => {
    opened[shard] ??= recoverShard(level, { ...options, areas: [] }, shard)
    return opened[shard].store
  }
  try {
    for (const [store, ops] of logMoves(lastShard, storeOf, shardOf)) {
      await promisify(store.writeLog.bind(store))(ops)
    }
  } finally {
    await Promise.all(opened.map(({ close }) => close()))
  }
}

function recoverShard(level: LevelStore, options: OpenOptions, shard: number) {
  const opened: DiskSegmentFiles[] = []
  const filesOf = (series: Series): DiskSegmentFiles => {
    const files = new DiskSegmentFiles(options, series)
    opened.push(files)
    return files
  }
  const store = new ShardStore({
    areas: [],
    ...options,
    store: level,
    filesOf,
    shard,
    limits: STORE_LIMITS,
  })
  const close = async (): Promise<void> => {
    await new Promise<void>((resolve) => store.close(resolve))
    for (const files of opened) files.close()
  }
  return { store, close }
}

async function closeOnError<T>(
  level: LevelStore,
  { directory }: OpenOptions,
  recover: () => Promise<T>,
): Promise<T> {
  try {
    return await recover()
  } catch (error) {
    await level.close()
    throw new StoreOpenError(
      error instanceof DamagedStore || error instanceof CorruptRecord
        ? explainStoreError(error)
        : `the store in ${directory} cannot be opened: ${(error as Error).message}`,
    )
  }
}
