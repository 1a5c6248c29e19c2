import { eventualStateKey } from './group-keys.ts'
import { pack, unpack } from '../../../base/msgpack.ts'
import { bool, count, MalformedMessage, type Schema, struct } from '../../../base/schema.ts'
import type { EventualState } from '../../../core/flaredb/eventual/state.ts'
import type { GroupKeys } from '../../../storage/keyspace.ts'
import { CorruptRecord, openRecord, sealRecord } from '../../../storage/record.ts'
import type { StoreOp } from '../../../storage/store.ts'

const stateSchema: Schema<EventualState> = struct({
  boundMs: count,
  synced: bool,
  contactMs: count,
  oldestDeadMs: count,
  size: struct({ rows: count, bytes: count }),
})

export function putEventualState(keys: GroupKeys, state: EventualState): StoreOp {
  const key = eventualStateKey(keys)
  return { type: 'put', key, value: sealRecord(key, pack(stateSchema.encode(state))) }
}

export function readEventualState(keys: GroupKeys, record: Uint8Array): EventualState {
  const key = eventualStateKey(keys)
  try {
    return stateSchema.decode(unpack(openRecord(key, record)))
  } catch (error) {
    if (!(error instanceof MalformedMessage)) throw error
    throw new CorruptRecord(`malformed state of an eventual region: ${error.message}`)
  }
}
