/**
 * The data side of a mode change: converting rows to the new mode and deleting those of the old.
 */

import type { ModeEntry } from '../../../core/flaredb/region/entry.ts'
import { convertToVersions, EventualConverter } from '../../../core/flaredb/region/mode.ts'
import { type RegionWrite, versionBytes } from '../../../core/flaredb/region/rows.ts'
import type { Timestamp } from '../../../core/flaredb/region/types.ts'
import { type KeyRange, rangeAfter } from '../../../storage/store.ts'
import { deleteRanges, type RewriteDisk } from '../../raft-peer/io.ts'
import { EventualKeys, readEventualRow } from '../rows/eventual.ts'
import { eventualStateKey } from '../rows/keyspace.ts'
import { readVersionRow } from '../rows/region.ts'
import type { Replica } from './replica.ts'

/** Each page becomes one log entry. */
const CONVERSION_PAGE = { rows: 256, bytes: 256 * 1024 }
const ROW_OVERHEAD_BYTES = 32

interface Conversion {
  readonly term: number
  readonly timestamp: Timestamp
  readonly converter: EventualConverter
  readonly size: { rows: number; bytes: number }
  /** Undefined once the last page has been read. */
  unread: KeyRange | undefined
  /** Converted but not proposed yet. */
  pending: readonly RegionWrite[]
  /** The index of the entry that is proposed but not applied yet. */
  proposedIndex: number | undefined
}

/**
 * On the leader, rewrites the rows in the other mode's format through the Raft log, one page at a
 * time, and then proposes the switch. A new leader starts over, which is safe because it writes the
 * same rows with the same timestamps.
 */
export class RowConverter {
  readonly #replica: Replica
  #conversion: Conversion | undefined

  constructor(replica: Replica) {
    this.#replica = replica
  }

  /** Starts the conversion, or retries a rejected proposal. */
  advance(): void {
    const { state, term } = this.#replica
    const conversion = this.#conversion
    if (state.conversionTs === undefined || !state.mode.sealed) this.stop()
    else if (conversion?.term !== term) this.#start(state.conversionTs)
    else if (conversion.pending.length > 0) this.#proposePage(conversion)
    else if (conversion.unread === undefined) this.#proposeSwitch(conversion)
  }

  stop(): void {
    this.#conversion = undefined
  }

  onApplied(index: number): void {
    const conversion = this.#conversion
    if (conversion?.proposedIndex !== index) return
    conversion.proposedIndex = undefined
    this.#continue(conversion)
  }

  #start(timestamp: Timestamp): void {
    const { context, data, descriptor, isEventual, term } = this.#replica
    this.#conversion = {
      term,
      timestamp,
      converter: new EventualConverter(),
      size: { rows: 0, bytes: 0 },
      unread: isEventual ? eventualRange(this.#replica) : data.versions(descriptor),
      pending: [],
      proposedIndex: undefined,
    }
    context.mark('region.converting')
    this.#continue(this.#conversion)
  }

  #continue(conversion: Conversion): void {
    const replica = this.#replica
    const { unread } = conversion
    if (unread === undefined) {
      this.#proposeSwitch(conversion)
      replica.raftPeer.scheduleProcess()
      return
    }
    replica.context.scan(unread, CONVERSION_PAGE, ({ rows, more }) => {
      if (this.#conversion !== conversion) return
      const { wallMs } = replica.context
      conversion.unread = more ? rangeAfter(unread, rows) : undefined
      conversion.pending = replica.isEventual
        ? convertToVersions(rows.map(readEventualRow), conversion.timestamp, wallMs)
        : conversion.converter.convert(rows.map(readVersionRow), wallMs)
      if (conversion.pending.length > 0) this.#proposePage(conversion)
      else this.#continue(conversion)
      replica.raftPeer.process()
    })
  }

  #proposePage(conversion: Conversion): void {
    const { pending, size } = conversion
    const bytes = pending.reduce((sum, write) => sum + bytesOf(write), 0)
    // The old rows stay until the switch, so the conversion could fill the disks completely. It
    // goes on when an operator has made room.
    if (this.#replica.raftPeer.admission.checkWrite(() => true) !== undefined) return
    // The namespace's clients wait for the conversion, so it is paced like their writes.
    if (this.#replica.pace(() => bytes) !== undefined) return
    const outcome = this.#replica.propose({
      type: 'data',
      version: this.#replica.descriptor.epoch.version,
      writes: pending,
      freed: { rows: 0, bytes: 0 },
      sessionResults: [],
      safePoint: undefined,
    })
    if (!outcome.ok) return
    size.bytes += bytes
    size.rows += pending.length
    conversion.pending = []
    conversion.proposedIndex = outcome.index
    this.#replica.raftPeer.scheduleProcess()
  }

  #proposeSwitch({ timestamp, size, proposedIndex }: Conversion): void {
    if (proposedIndex !== undefined) return
    const { descriptor, isEventual, state } = this.#replica
    const entry: ModeEntry = {
      type: 'mode',
      version: descriptor.epoch.version,
      driverEpoch: 0,
      step: 'switch',
      mode: isEventual ? 'strong' : 'eventual',
      modeEpoch: state.mode.epoch,
      ts: timestamp,
      size,
    }
    this.#replica.propose(entry)
  }
}

/**
 * On every peer, deletes the rows of the mode that the region is not in. The next mode change must
 * wait for this on all peers, or rows from an earlier period in that mode would reappear.
 */
export class RowCleaner {
  /** No rows of the other mode are left on this peer's disk. */
  clean = true
  readonly #replica: Replica
  #run = 0

  constructor(replica: Replica) {
    this.#replica = replica
  }

  /** Call at startup, and after a mode switch, merge or snapshot. */
  start(): void {
    this.stop()
    const { state, data, descriptor, isEventual } = this.#replica
    const { epoch, sealed } = state.mode
    // During a conversion, rows of the other mode are the new ones; the old ones were deleted
    // before.
    this.clean = (epoch === 1 && !sealed) || state.conversionTs !== undefined
    if (this.clean) return
    const ranges = isEventual
      ? [data.versions(descriptor), data.locks(descriptor)]
      : [eventualRange(this.#replica)]
    const run = this.#run
    deleteRanges(this.#diskFor(run), ranges, () => this.#finish(run))
  }

  /**
   * A child cleans its own range, and may then convert its rows while this peer is still deleting.
   */
  onSplit(): void {
    if (!this.clean) this.start()
  }

  /** Call when a conversion begins to write rows of the other mode, or when the peer stops. */
  stop(): void {
    this.#run += 1
  }

  /** A snapshot may bring live rows of the other mode. The cleaner restarts after it. */
  #isCurrent(runId: number): boolean {
    return runId === this.#run && this.#replica.intact
  }

  /** The deletions are lazy, so that they cannot become durable before the mode switch. */
  #diskFor(runId: number): RewriteDisk {
    const { context } = this.#replica
    return {
      scan: (range, limit, onPage) => {
        if (this.#isCurrent(runId)) context.scan(range, limit, onPage)
      },
      write: (ops) => {
        if (this.#isCurrent(runId)) context.writeLazily(ops)
      },
      whenDurable: (callback) => context.whenAllDurable(callback),
      createTimer: (callback) => context.createTimer(callback),
      get compactionDebt() {
        return context.compactionDebt
      },
    }
  }

  #finish(runId: number): void {
    const { context, isEventual, keys } = this.#replica
    if (!this.#isCurrent(runId)) return
    if (!isEventual) context.writeLazily([{ type: 'delete', key: eventualStateKey(keys) }])
    // The leader relies on `clean`, so a crash must not undo the deletions.
    context.whenAllDurable(() => {
      if (runId === this.#run) this.clean = true
      this.#replica.raftPeer.process()
    })
  }
}

const eventualRange = ({ descriptor }: Replica): KeyRange =>
  new EventualKeys(descriptor.namespace).range(descriptor)

function bytesOf(write: RegionWrite): number {
  if (write.row === 'version') return versionBytes(write.version)
  if (write.row !== 'converted') return 0
  return ROW_OVERHEAD_BYTES + write.converted.key.length + write.converted.value.length
}
