/** Encodes the rows of one restored namespace, and divides them into regions. */

import { diskBytesOf } from '../../actors/flaredb/region/eventual/row-store.ts'
import { EventualKeys, eventualRow } from '../../actors/flaredb/rows/eventual.ts'
import { NamespaceKeys } from '../../actors/flaredb/rows/keyspace.ts'
import { regionOp } from '../../actors/flaredb/rows/region.ts'
import { type Bytes, compareBytes, EMPTY, ownBytes } from '../../base/bytes.ts'
import { countsRecord } from '../../core/durable/counts.ts'
import { parseRow } from '../../core/durable/keys.ts'
import { ACTORS_NAMESPACE_ID, splitKeyOf } from '../../core/durable/namespace.ts'
import { numberRecord } from '../../core/durable/record.ts'
import { timestampOfVersion } from '../../core/flaredb/eventual/hybrid-clock.ts'
import type { NamespaceQuota } from '../../core/flaredb/placement/types.ts'
import { newVersion, versionBytes } from '../../core/flaredb/region/rows.ts'
import { laterTs, NO_TS } from '../../core/flaredb/region/timestamps.ts'
import type { Size } from '../../core/flaredb/region/types.ts'
import { type Namespace, type Timestamp, timestamp } from '../../core/flaredb/region/types.ts'
import type { RecordOf } from '../../formats/backup/records.ts'
import type { StoreOp } from '../../storage/store.ts'

type BackupRow = RecordOf<'rows'>['rows'][number]

/** A region ends where the next one begins. */
export interface RegionContents {
  readonly from: Bytes
  rows: number
  bytes: number
  maxVersion: Timestamp
  /** The earliest expiry of a row in Unix milliseconds, or 0 if none expires. */
  firstExpiryMs: number
}

/** The new regions have other versions and bounds. */
const unconfirmed = (counts: Bytes): Bytes =>
  countsRecord.encode({ ...countsRecord.decode(counts), version: 0 })

export class NamespaceRegions {
  readonly namespace: Namespace
  readonly quota: NamespaceQuota
  readonly regions: RegionContents[] = []
  /** The highest floor of messages. Without it, an outbox in a stale range could deliver one again. */
  messagesMs = 0
  readonly #target: Size
  readonly #keys: NamespaceKeys | EventualKeys
  #region: RegionContents
  #lastKey = EMPTY

  /** A region ends once it has reached either size of `target`. */
  constructor(namespace: Namespace, quota: NamespaceQuota, target: Size) {
    const { id, mode } = namespace
    this.namespace = namespace
    this.quota = quota
    this.#target = target
    this.#keys = mode === 'strong' ? new NamespaceKeys(id) : new EventualKeys(id)
    this.#region = this.#begin(EMPTY)
  }

  /** The keys must ascend. */
  add(rows: readonly BackupRow[]): StoreOp[] {
    const isActors = this.namespace.id === ACTORS_NAMESPACE_ID
    const ops: StoreOp[] = []
    for (const row of rows) {
      // A host without a header rebuilds its region's indexes.
      const own = isActors ? parseRow(row.key) : undefined
      if (own?.type === 'gc-watermark')
        this.messagesMs = Math.max(this.messagesMs, numberRecord.decode(row.value))
      if (own !== undefined && 'start' in own && own.type !== 'counts') continue
      const { rows, bytes } = this.#region
      if (rows >= this.#target.rows || bytes >= this.#target.bytes) {
        const from = isActors ? splitKeyOf(row.key) : row.key
        if (compareBytes(from, this.#lastKey) > 0) this.#region = this.#begin(ownBytes(from))
      }
      ops.push(this.#put(own?.type === 'counts' ? { ...row, value: unconfirmed(row.value) } : row))
      this.#lastKey = row.key
    }
    // The key would keep its whole record in memory.
    this.#lastKey = ownBytes(this.#lastKey)
    return ops
  }

  #begin(from: Bytes): RegionContents {
    const region = { from, rows: 0, bytes: 0, maxVersion: NO_TS, firstExpiryMs: 0 }
    this.regions.push(region)
    return region
  }

  #put({ key, value, version: stored, expiryMs }: BackupRow): StoreOp {
    const version = timestamp(stored)
    const keys = this.#keys
    const region = this.#region
    region.rows += 1
    region.maxVersion = laterTs(region.maxVersion, version)
    if (expiryMs !== 0) region.firstExpiryMs = Math.min(region.firstExpiryMs || expiryMs, expiryMs)
    if (keys instanceof NamespaceKeys) {
      const row = newVersion({ key, commitTs: version, kind: 'put', expiryMs, value })
      region.bytes += versionBytes(row)
      return regionOp(keys, { row: 'version', version: row })
    }
    const writtenAt = timestampOfVersion(version)
    const row = eventualRow(keys, { key, timestamp: writtenAt, kind: 'put', expiryMs, value })
    region.bytes += diskBytesOf(row)
    return { type: 'put', key: row[0], value: row[1] }
  }
}
