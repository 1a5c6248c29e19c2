/** Wire schemas for the values of `core/raft`. */

import { type Bytes, EMPTY } from '../../base/bytes.ts'
import type { GroupId, PeerId } from '../../base/ids.ts'
import {
  bool,
  branded,
  bytes,
  count,
  list,
  MalformedMessage,
  type Schema,
  struct,
  text,
  union,
} from '../../base/schema.ts'
import { decodeEntries, encodeEntries } from '../../core/raft/entry-block.ts'
import type { Configuration, Entry, RaftMessage, SnapshotMeta } from '../../core/raft/types.ts'

/** An entry carries one command, and the API rejects requests above 1.5 MiB. */
const MAX_APPEND_BYTES = 4 * 1024 * 1024
const MAX_PEERS = 64

export const peer: Schema<PeerId> = branded(count)
export const group: Schema<GroupId> = branded(text(100))

const block = bytes(MAX_APPEND_BYTES)

/** A leader sends the same entries to each follower in turn, so the last block is cached. */
let cached: { readonly entries: readonly Entry[]; readonly block: Bytes } = {
  entries: [],
  block: EMPTY,
}

function encodeBlock(entries: readonly Entry[]): Bytes {
  // Entries are immutable and consecutive, so comparing both ends is enough.
  const last = cached.entries
  const isCached =
    entries.length === last.length && entries[0] === last[0] && entries.at(-1) === last.at(-1)
  if (!isCached) cached = { entries, block: encodeEntries(entries) }
  return cached.block
}

/** The first index and one block of bytes, because an append can carry hundreds of entries. */
const entries: Schema<readonly Entry[]> = {
  encode: (value) => [value[0]?.index ?? 0, encodeBlock(value)],
  decode(tuple) {
    const expected = 'the index of a first entry and a block of entries'
    if (!Array.isArray(tuple) || tuple.length !== 2) throw new MalformedMessage('', expected)
    const decoded = decodeEntries(block.decode(tuple[1]), count.decode(tuple[0]))
    if (decoded === undefined) throw new MalformedMessage('', expected)
    return decoded
  },
}

const configuration: Schema<Configuration> = struct({
  voters: list(peer, MAX_PEERS),
  outgoing: list(peer, MAX_PEERS),
  learners: list(peer, MAX_PEERS),
  autoLeave: bool,
})

export const snapshotMeta: Schema<SnapshotMeta> = struct({
  index: count,
  term: count,
  configuration,
})

const common = { from: peer, to: peer, term: count }

export const raftMessage: Schema<RaftMessage> = union('kind', {
  'pre-vote': struct({ ...common, lastIndex: count, lastTerm: count }),
  'pre-vote-response': struct({ ...common, granted: bool }),
  vote: struct({ ...common, lastIndex: count, lastTerm: count, transfer: bool }),
  'vote-response': struct({ ...common, granted: bool }),
  append: struct({
    ...common,
    prevIndex: count,
    prevTerm: count,
    commit: count,
    entries,
  }),
  'append-response': struct({
    ...common,
    accepted: bool,
    index: count,
    hintIndex: count,
    hintTerm: count,
  }),
  commit: struct({ ...common, commit: count }),
  heartbeat: struct({ ...common, commit: count, round: count, quiesce: bool }),
  'heartbeat-response': struct({ ...common, round: count }),
  'read-index': struct({ ...common, id: count }),
  'read-index-response': struct({ ...common, id: count, index: count }),
  'timeout-now': struct(common),
  'log-lost': struct(common),
})
