/**
 * The actors of a region whose effects wait for a place, on this thread or in a worker. Each has an entry in a *line*, one
 * for each queue of a kind, and is neither woken nor written until its turn comes.
 */

import { type KeyText, keyText } from '../../../base/bytes.ts'
import type { Batch } from '../../../core/durable/batch.ts'
import {
  backlogRange,
  backlogRow,
  parseBacklogRow,
  partitionOf,
  partitionRange,
} from '../../../core/durable/keys.ts'
import type { ActorRecord } from '../../../core/durable/record.ts'
import type { Timer } from '../../../runtime/index.ts'
import { scanPages } from '../host/scan.ts'
import { Partition, type PartitionOptions, RETRY_MS } from './partition.ts'
import type { BlockedActors } from './reservations.ts'

/** Of queues that callers have chosen. Beyond this, they take turns in memory. */
const MAX_CHOSEN_PARTITIONS = 1024
const ROTATION_MS = 5000

export class Backlog implements BlockedActors {
  /** By name. */
  readonly partitions = new Map<string, Partition>()
  readonly #options: PartitionOptions
  /** The names of those for chosen queues, oldest first. The number of the others is that of the code's effects. */
  readonly #chosen = new Set<string>()
  readonly #rotation: Timer
  #isScanning = false

  constructor(options: PartitionOptions) {
    this.#options = options
    this.#rotation = options.context.createTimer(() => this.start())
  }

  /** Finds the lines that are stored. */
  start(): void {
    const { from: start } = this.#options.region
    if (this.#isScanning) {
      this.#rotation.start(ROTATION_MS)
      return
    }
    this.#isScanning = true
    scanPages(this.#options, {
      ...backlogRange(start),
      limit: 1,
      retryMs: RETRY_MS,
      visit: ({ rows: [first], next }) => {
        if (first === undefined) return next
        const { partition } = parseBacklogRow(keyText(first.key))
        this.#partition(partition).readFrom(keyText(first.key))
        return partitionRange(start, partition).to
      },
      onEnd: () => (this.#isScanning = false),
    })
  }

  add(
    actor: KeyText,
    { name, firstMs, count }: ActorRecord['taskIndexes'][number],
    isSuspect = false,
  ): void {
    this.#partition(partitionOf(actor, name)).add(
      backlogRow(this.#options.region.from, actor, name, firstMs),
      count,
      isSuspect,
    )
  }

  onCommitted({ backlog }: Batch): void {
    for (const [entry, count] of backlog)
      this.partitions.get(parseBacklogRow(entry).partition)?.update(entry, count)
  }

  lacksWorker(name: string): boolean {
    const partition = this.partitions.get(name)
    return partition?.lacksWorker === true && !partition.isEmpty
  }

  close(): void {
    for (const partition of this.partitions.values()) partition.close()
  }

  #partition(name: string): Partition {
    const known = this.partitions.get(name)
    if (known !== undefined) return known
    const partition = new Partition(name, this.#options)
    if (partition.isChosen && this.#chosen.size >= MAX_CHOSEN_PARTITIONS) this.#dropChosen()
    if (partition.isChosen) this.#chosen.add(name)
    this.partitions.set(name, partition)
    return partition
  }

  /** One that is empty, or else the oldest, which a later scan finds again. */
  #dropChosen(): void {
    const names = [...this.#chosen]
    const empty = names.find((name) => this.partitions.get(name)?.isEmpty)
    const name = empty ?? (names[0] as string)
    this.partitions.get(name)?.close()
    this.partitions.delete(name)
    this.#chosen.delete(name)
    if (empty === undefined && !this.#rotation.pending) this.#rotation.start(ROTATION_MS)
  }
}
