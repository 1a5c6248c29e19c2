/**
 * Which regions have, or had, a peer on this node: one row each, which outlives the peer. A peer whose id is not
 * above the one on the row was here and is gone: it never comes back.
 */

import type { Bytes } from '../../../base/bytes.ts'
import type { PeerId } from '../../../base/ids.ts'
import { pack, unpack } from '../../../base/msgpack.ts'
import {
  bool,
  grown,
  MalformedMessage,
  optional,
  type Schema,
  struct,
} from '../../../base/schema.ts'
import type { RegionId } from '../../../core/flaredb/region/types.ts'
import { nodeKey, nodeRange } from '../../../storage/keyspace.ts'
import { CorruptRecord, formatKey, openRecord, sealRecord } from '../../../storage/record.ts'
import type { KeyRange, Row, StoreOp } from '../../../storage/store.ts'
import { peer } from '../../raft-host/schemas.ts'
import { region } from '../schemas.ts'

export interface RegionMark {
  readonly region: RegionId
  /** Highest id of a peer of this region that ever lived on this node. */
  readonly peer: PeerId
  /** False: a tombstone. */
  readonly living: boolean
  /** Of a tombstone: the region became part of a neighbour, whose its rows are now. */
  readonly absorbed: boolean
}

const PREFIX = 'region/'
/** Left out where it is not so. */
type Written = Omit<RegionMark, 'absorbed'> & { readonly absorbed: boolean | undefined }
const schema: Schema<Written> = grown(
  struct({ region, peer, living: bool, absorbed: optional(bool) }),
)

export const regionMarkKey = (id: RegionId): Bytes => nodeKey(`${PREFIX}${id}`)

export const regionMarks = (): KeyRange => nodeRange(PREFIX)

export function regionMarkOp(mark: Omit<RegionMark, 'absorbed'> & Partial<RegionMark>): StoreOp {
  const key = regionMarkKey(mark.region)
  return {
    type: 'put',
    key,
    value: sealRecord(key, pack(schema.encode({ absorbed: undefined, ...mark }))),
  }
}

export function readRegionMark([key, value]: Row): RegionMark {
  const payload = openRecord(key, value)
  try {
    const mark = schema.decode(unpack(payload))
    return { ...mark, absorbed: mark.absorbed ?? false }
  } catch (error) {
    if (!(error instanceof MalformedMessage)) throw error
    throw new CorruptRecord(`malformed record under ${formatKey(key)}: ${error.message}`)
  }
}
