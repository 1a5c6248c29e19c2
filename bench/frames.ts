/** Pre-encoded etcd requests, each with its five-byte gRPC prefix. */

import { Compare, PutRequest, RangeRequest, TxnRequest } from '../src/rpc/proto/etcdserverpb/kv.ts'
import { LeaseGrantRequest, LeaseKeepAliveRequest } from '../src/rpc/proto/etcdserverpb/lease.ts'
import { WatchCreateRequest, WatchRequest } from '../src/rpc/proto/etcdserverpb/watch.ts'

/** Decodes to a message with all fields at their defaults. */
const EMPTY = new Uint8Array(0)

function framed(message: Uint8Array): Buffer {
  const prefix = Buffer.alloc(5)
  prefix.writeUInt32BE(message.length, 1)
  return Buffer.concat([prefix, message])
}

const putOf = (key: string, value: string | Buffer): PutRequest => ({
  ...PutRequest.decode(EMPTY),
  key: Buffer.from(key),
  value: typeof value === 'string' ? Buffer.from(value) : value,
})

/** `KV/Put` of one key. */
export const putFrame = (key: string, value: string | Buffer): Buffer =>
  framed(PutRequest.encode(putOf(key, value)).finish())

/** `KV/Range` of one key: linearizable, unless `serializable`. */
export function getFrame(key: string, serializable: boolean): Buffer {
  const request = { ...RangeRequest.decode(EMPTY), key: Buffer.from(key), serializable }
  return framed(RangeRequest.encode(request).finish())
}

/** `KV/Txn` that puts the key if it exists. Nearly all real transactions include a compare. */
export function txnFrame(key: string, value: string): Buffer {
  const exists: Compare = {
    ...Compare.decode(EMPTY),
    result: 1,
    key: Buffer.from(key),
    targetUnion: { $case: 'version', value: 0n },
  }
  const put = { request: { $case: 'requestPut', value: putOf(key, value) } } as const
  return framed(TxnRequest.encode({ compare: [exists], success: [put], failure: [] }).finish())
}

/** `Lease/LeaseGrant`; the server picks an id. */
export const grantFrame = (seconds: number): Buffer =>
  framed(LeaseGrantRequest.encode({ TTL: BigInt(seconds), ID: 0n }).finish())

export const keepAliveFrame = (id: bigint): Buffer =>
  framed(LeaseKeepAliveRequest.encode({ ID: id }).finish())

/** Creates a watcher of one key at the current revision. */
export function watchFrame(key: string): Buffer {
  const value = { ...WatchCreateRequest.decode(EMPTY), key: Buffer.from(key) }
  const requestUnion = { $case: 'createRequest', value } as const
  return framed(WatchRequest.encode({ requestUnion }).finish())
}
