/** The records that the placement driver and the timestamp oracle store in the system group. */

import { type Bytes, getUint64, putUint64 } from '../../base/bytes.ts'
import { nodeName } from '../../base/ids.ts'
import { type RecordCodec, recordCodec } from '../../base/record-codec.ts'
import { count, extensible, list, MalformedMessage, oneOf, optional, struct } from '../../base/schema.ts'
import type {
  Change,
  FoundingRecord,
  IdsRecord,
  MergedRecord,
  MergeRecord,
  MoveRecord,
  NamespaceRecord,
  SafePointRecord,
  StoreRecord,
} from '../../core/flaredb/placement/records.ts'
import { type RegionDescriptor, regionId } from '../../core/flaredb/region/types.ts'
import { nodeNameSchema as node } from '../../runtime/index.ts'
import { peer } from '../raft-host/schemas.ts'
import {
  description,
  mode,
  name,
  namespace,
  quota,
  storeLabel,
  storeState,
} from './placement-driver/schemas.ts'
import { descriptor, namespace as namespaceId, region, regionPeer, timestamp } from './schemas.ts'

/** The term of the leading driver and oracle. It is 8 plain bytes, so that writes can compare it. */
export const EPOCH_KEY = 'flare/epoch'
/** The TSO window. */
export const WINDOW_KEY = 'flare/tso'

export function encodeEpoch(term: number): Bytes {
  const bytes = new Uint8Array(8)
  putUint64(bytes, 0, term)
  return bytes
}

export function decodeEpoch(bytes: Bytes): number {
  if (bytes.byteLength !== 8) throw new MalformedMessage('epoch', '8 bytes')
  return getUint64(bytes, 0)
}

/** Unix times in milliseconds. */
export interface WindowRecord {
  /** Timestamps below it may have been allocated. */
  readonly endMs: number
  /** Cluster time when the record was written: the floor of cluster time after a restart. */
  readonly timeMs: number
}

export const windowRecord: RecordCodec<WindowRecord> = recordCodec(
  struct({ endMs: count, timeMs: count }),
)

/** The key range of all these records. */
export const DRIVER_KEYS = { from: 'flare/', to: 'flare0' } as const

const storeRecord: RecordCodec<StoreRecord> = recordCodec(
  struct({
    name: node,
    incarnation: name,
    former: list(name, 16),
    state: storeState,
    labels: list(storeLabel, 16),
  }),
)
const namespaceRecord: RecordCodec<NamespaceRecord> = recordCodec(
  extensible(
    struct({
      namespace: extensible(namespace),
      quota,
      change: optional(struct({ to: mode, epoch: count, phase: oneOf('seal', 'carry', 'unseal') })),
    }),
  ),
)
const regionRecord: RecordCodec<RegionDescriptor> = recordCodec(descriptor)
const foundingRecord: RecordCodec<FoundingRecord> = recordCodec(
  struct({ descriptor, waits: list(node, 64) }),
)
const moveRecord: RecordCodec<MoveRecord> = recordCodec(
  struct({
    region,
    rule: name,
    reason: description,
    add: optional(struct({ peer, store: node, incarnation: name })),
    remove: optional(peer),
    sinceMs: count,
  }),
)
const mergeRecord: RecordCodec<MergeRecord> = recordCodec(
  struct({
    source: region,
    target: region,
    rule: name,
    reason: description,
    sinceMs: count,
    burial: optional(struct({ source: descriptor, waits: list(regionPeer, 64) })),
  }),
)
const mergedRecord: RecordCodec<MergedRecord> = recordCodec(struct({ namespace: namespaceId }))
const idsRecord: RecordCodec<IdsRecord> = recordCodec(struct({ next: count, nextNamespace: count }))
const safePointRecord: RecordCodec<SafePointRecord> = recordCodec(
  struct({
    safePoint: timestamp,
    holds: list(struct({ service: name, at: timestamp, untilMs: count }), 4096),
  }),
)

/** A row without a value is deleted. */
export interface DriverRow {
  readonly key: string
  readonly value: Bytes | undefined
}

export function encodeChange(change: Change): DriverRow {
  switch (change.of) {
    case 'store':
      return row(`store/${change.id}`, storeRecord, change.now)
    case 'namespace':
      return row(`namespace/${change.id}`, namespaceRecord, change.now)
    case 'region':
      return row(`region/${change.id}`, regionRecord, change.now)
    case 'founding':
      return row(`founding/${change.id}`, foundingRecord, change.now)
    case 'move':
      return row(`move/${change.id}`, moveRecord, change.now)
    case 'merge':
      return row(`merge/${change.id}`, mergeRecord, change.now)
    case 'merged':
      return row(`merged/${change.id}`, mergedRecord, change.now)
    case 'ids':
      return row('ids', idsRecord, change.now)
    case 'safe-point':
      return row('safe-point', safePointRecord, change.now)
  }
}

/** Returns undefined for rows that are not part of the cluster state. */
export function decodeChange(key: string, value: Bytes): Change | undefined {
  const [, of, id = ''] = key.split('/')
  switch (of) {
    case 'store':
      return { of, id: nodeName(id), now: storeRecord.decode(value) }
    case 'namespace':
      return { of, id, now: namespaceRecord.decode(value) }
    case 'region':
      return { of, id: regionId(Number(id)), now: regionRecord.decode(value) }
    case 'founding':
      return { of, id: regionId(Number(id)), now: foundingRecord.decode(value) }
    case 'move':
      return { of, id: regionId(Number(id)), now: moveRecord.decode(value) }
    case 'merge':
      return { of, id: regionId(Number(id)), now: mergeRecord.decode(value) }
    case 'merged':
      return { of, id: regionId(Number(id)), now: mergedRecord.decode(value) }
    case 'ids':
      return { of, now: idsRecord.decode(value) }
    case 'safe-point':
      return { of, now: safePointRecord.decode(value) }
    default:
      return undefined
  }
}

function row<T>(key: string, shape: RecordCodec<T>, now: T | undefined): DriverRow {
  return { key: `flare/${key}`, value: now === undefined ? undefined : shape.encode(now) }
}
