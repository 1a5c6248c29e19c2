/**
 * The messages that every actor with a Raft peer accepts. Each service adds its own fields to the
 * Raft envelope, to fence senders, and its own header to a snapshot.
 */

import { type PeerId, peerIdSchema as peer } from '../../base/ids.ts'
import {
  bool,
  bytes,
  count,
  type Fields,
  list,
  oneOf,
  pair,
  type Schema,
  text,
} from '../../base/schema.ts'
import {
  type RaftMessage,
  raftMessage,
  type SnapshotMeta,
  snapshotMeta,
} from '../../core/raft/types.ts'
import { type MessageOf, message, request } from '../../runtime/index.ts'

const MAX_CHUNK_ROWS = 1 << 16
const MAX_ROW_BYTES = 4 * 1024 * 1024
const CHUNK_OVERHEAD_BYTES = 64

/**
 * A sender starts no further chunk while this much is unacknowledged. The windows of a node's two
 * transfers fit in the queue of a link's bulk stream.
 */
export const MAX_WINDOW_BYTES = 1536 * 1024

/** Unique for each snapshot of each generation of a sender. */
const snapshotId = text(100)

export interface SnapshotOffer<Header> {
  readonly id: string
  readonly from: PeerId
  readonly to: PeerId
  /** The term in which the sender leads. */
  readonly term: number
  readonly meta: SnapshotMeta
  readonly header: Header
}

/**
 * The reply is the sequence number of the next chunk; all earlier ones are durable. A rejection
 * means that the follower does not know the snapshot or does not want it.
 */
const transferOptions = { reply: count, error: oneOf('unwanted'), bulk: true }

/** Declares the Raft message of a service. Raft itself retransmits those that are lost. */
export const raftEnvelope = <Sender extends object>(sender: Fields<Sender>) =>
  message<Sender & { message: RaftMessage }>(
    { message: raftMessage, ...sender } as Fields<Sender & { message: RaftMessage }>,
    { lane: 'consensus' },
  )

export const snapshotProtocol = <Header>(header: Schema<Header>) => ({
  /** Starts a transfer, or asks how far an interrupted one got. */
  'snapshot-offer': request<SnapshotOffer<Header>, number, 'unwanted'>(
    { id: snapshotId, from: peer, to: peer, term: count, meta: snapshotMeta, header },
    transferOptions,
  ),
  'snapshot-chunk': request(
    {
      id: snapshotId,
      /** Counts from 0. */
      sequence: count,
      /** Keys and checksummed records, as they are stored on the sender. */
      rows: list(pair(bytes(MAX_ROW_BYTES), bytes(MAX_ROW_BYTES)), MAX_CHUNK_ROWS),
      last: bool,
    },
    transferOptions,
  ),
})

export type SnapshotProtocol<Header> = ReturnType<typeof snapshotProtocol<Header>>

export type SnapshotChunk = MessageOf<SnapshotProtocol<unknown>, 'snapshot-chunk'>

export function chunkSize({ rows }: SnapshotChunk): number {
  let bytes = CHUNK_OVERHEAD_BYTES
  for (const [key, value] of rows) bytes += key.length + value.length
  return bytes
}

/** The part of a service's protocol that the Raft peer sends to other peers. */
export type RaftPeerProtocol<Header> = SnapshotProtocol<Header> & {
  readonly raft: ReturnType<typeof raftEnvelope<object>>
}
