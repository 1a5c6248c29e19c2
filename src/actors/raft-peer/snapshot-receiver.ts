/**
 * Receives one snapshot at a time into the service's staging ranges; a new offer replaces an
 * unfinished one. Each row's checksum is verified on arrival. Replies wait for the disk, so an
 * acknowledged chunk is durable.
 */

import type { RaftMachine } from '../../core/raft/machine.ts'
import type { Caller, Context } from '../../runtime/index.ts'
import { CorruptRecord, openRecord } from '../../storage/record.ts'
import { contains, type PutOp, type Row } from '../../storage/store.ts'
import type { DiskAdmission } from './admission.ts'
import { deleteRanges } from './io.ts'
import {
  type SnapshotChunk as Chunk,
  chunkSize,
  MAX_WINDOW_BYTES,
  type SnapshotOffer,
} from './protocol.ts'
import type { SnapshotLoader, Snapshots } from './state-machine.ts'

type Sender = Caller<number, 'unwanted'>

interface Deps<Header> {
  readonly context: Context
  readonly raft: RaftMachine
  readonly admission: Pick<DiskAdmission, 'admitsBulk'>
  readonly snapshots: Snapshots<Header>
}

interface IncomingSnapshot<Header> {
  readonly offer: SnapshotOffer<Header>
  readonly loader: SnapshotLoader
}

interface Transfer<Header> extends IncomingSnapshot<Header> {
  nextSequence: number
  complete: boolean
  /** Gets its reply once the staging range is empty. */
  offerCaller: Sender | undefined
}

interface DelayedChunk {
  readonly chunk: Chunk
  readonly sender: Sender
}

export class SnapshotReceiver<Header> {
  readonly #deps: Deps<Header>
  #transfer: Transfer<Header> | undefined
  #clearing = false
  /** Whether a loader is busy with a chunk. */
  #loading = false
  /** The chunks that wait for disk admission or for the loader, in order of arrival. */
  readonly #delayed: DelayedChunk[] = []
  #delayedBytes = 0

  constructor(deps: Deps<Header>) {
    this.#deps = deps
  }

  get incoming(): IncomingSnapshot<Header> | undefined {
    return this.#transfer
  }

  onOffer(offer: SnapshotOffer<Header>, sender: Sender): void {
    const { self, term, installing } = this.#deps.raft.core
    const transfer = this.#transfer
    // Once Raft has accepted a snapshot, its staged rows must stay.
    if (offer.to !== self || offer.term < term || installing || !this.#accepts(offer)) {
      sender.reject('unwanted')
      return
    }
    // The sender continues from the reply to its offer.
    this.#delayed.length = 0
    this.#delayedBytes = 0
    if (transfer?.offer.id === offer.id && transfer.offerCaller === undefined) {
      sender.reply(transfer.nextSequence)
    } else {
      const loader = this.#deps.snapshots.createLoader()
      this.#transfer = { offer, loader, nextSequence: 0, complete: false, offerCaller: sender }
      this.#clearStaging()
    }
  }

  onChunk(chunk: Chunk, sender: Sender): void {
    // Only a sender that exceeds its window gets no reply.
    if (this.#delayedBytes < MAX_WINDOW_BYTES) {
      this.#delayed.push({ chunk, sender })
      this.#delayedBytes += chunkSize(chunk)
    }
    this.#receiveDelayed()
  }

  onTick(): void {
    const { term, installing } = this.#deps.raft.core
    const isAbandoned = this.#transfer !== undefined && this.#transfer.offer.term < term
    if (isAbandoned && !installing) this.discard()
    this.#receiveDelayed()
  }

  /**
   * Deletes the rows in the staging ranges: a snapshot that is not needed, or the replaced state.
   */
  discard(): void {
    this.#transfer = undefined
    this.#clearStaging()
  }

  #receiveDelayed(): void {
    while (this.#delayed.length > 0 && !this.#loading && this.#deps.admission.admitsBulk()) {
      const { chunk, sender } = this.#delayed.shift() as DelayedChunk
      this.#delayedBytes -= chunkSize(chunk)
      const nextSequence = this.#receive(chunk)
      if (nextSequence === undefined) sender.reject('unwanted')
      else sender.reply(nextSequence)
    }
  }

  #accepts({ header }: SnapshotOffer<Header>): boolean {
    return this.#deps.snapshots.accepts?.(header) ?? true
  }

  /** Returns the next sequence number, or undefined if the transfer cannot continue. */
  #receive(chunk: Chunk): number | undefined {
    const { context } = this.#deps
    const transfer = this.#transfer
    if (transfer?.offer.id !== chunk.id || transfer.offerCaller !== undefined) return undefined
    if (chunk.sequence !== transfer.nextSequence || transfer.complete) return transfer.nextSequence
    try {
      const puts = this.#stagingOps(chunk, transfer.offer.header)
      context.write(puts)
      this.#load(transfer.loader, puts)
    } catch (error) {
      if (!(error instanceof CorruptRecord)) throw error
      context.log.warn({ id: chunk.id, reason: error.message }, 'rejected a corrupt snapshot chunk')
      this.discard()
      return undefined
    }
    transfer.complete = chunk.last
    if (chunk.last) context.whenDurable(() => this.#onStaged(transfer))
    return ++transfer.nextSequence
  }

  /** Throws `CorruptRecord` if a row is damaged or does not belong to the snapshot. */
  #stagingOps({ rows }: Chunk, header: Header): PutOp[] {
    const { snapshots } = this.#deps
    const ranges = snapshots.rangesOf(header)
    for (const [key, value] of rows) {
      if (!ranges.some((range) => contains(range, key))) {
        throw new CorruptRecord('row outside the ranges of the snapshot')
      }
      openRecord(key, value)
    }
    return snapshots.staging().puts(rows)
  }

  #load(loader: SnapshotLoader, puts: readonly PutOp[]): void {
    if (loader.add === undefined) return
    this.#loading = true
    const rows = puts.map(({ key, value }): Row => [key, value])
    loader.add(rows, () => {
      this.#loading = false
      this.#receiveDelayed()
    })
  }

  #onStaged(transfer: Transfer<Header>): void {
    if (this.#transfer !== transfer) return
    const { from, term, meta } = transfer.offer
    if (!this.#accepts(transfer.offer)) this.discard()
    else this.#deps.raft.step({ type: 'snapshot-received', from, term, snapshot: meta })
  }

  /** Never runs twice at once, because the second run could delete rows of the next snapshot. */
  #clearStaging(): void {
    if (this.#clearing) return
    this.#clearing = true
    const { context, snapshots } = this.#deps
    const { ranges } = snapshots.staging()
    deleteRanges(context, ranges, () => {
      this.#clearing = false
      if (this.#transfer === undefined) return
      this.#transfer.offerCaller?.reply(0)
      this.#transfer.offerCaller = undefined
    })
  }
}
