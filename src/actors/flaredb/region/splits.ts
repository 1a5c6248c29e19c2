/**
 * Region splits, on the leader. A region splits when it is too large or too hot, or on an operator
 * step from the placement driver. The leader scans the region to choose split keys and estimate
 * sizes, gets ids from the driver unless the operator provided them, and proposes the split.
 */

import { type Bytes, EMPTY, equalBytes } from '../../../base/bytes.ts'
import { containsKey } from '../../../core/flaredb/region/descriptor.ts'
import type { SplitEntry } from '../../../core/flaredb/region/entry.ts'
import {
  type SplitPoints,
  SplitSampler,
  validateSplit,
} from '../../../core/flaredb/region/split.ts'
import type { OperatorStep, Size, SplitIds } from '../../../core/flaredb/region/types.ts'
import { BACKGROUND_PAGE_LIMIT, rowBytes } from '../../../storage/store.ts'
import { scanRanges } from '../../raft-peer/io.ts'
import { EventualKeys, eventualKeyOf } from '../rows/eventual.ts'
import { versionOf } from '../rows/keyspace.ts'
import type { KeyGroups } from './coprocessor.ts'
import type { Leadership } from './leadership.ts'
import type { Replica } from './replica.ts'

type SplitStep = Extract<OperatorStep, { readonly type: 'split' }>

interface Attempt {
  /** The split keys, or the number of parts. */
  readonly target: readonly Bytes[] | number
  /** Both are set by an operator. A split that the region starts has no ids yet and epoch 0. */
  readonly ids: readonly SplitIds[] | undefined
  readonly driverEpoch: number
}

const ASK_TIMEOUT_MS = 5000
const MAX_PARTS = 16
const RETRY_MS = 2000
/** Longer, because each attempt scans the whole region. */
const UNSPLITTABLE_RETRY_MS = 60_000
/**
 * A region splits for its size only if the rows that a split divides have this share of the
 * threshold.
 */
const MIN_DIVISIBLE_RATIO = 1 / 2

const partsFor = (fillRatio: number): number =>
  Math.min(MAX_PARTS, Math.max(2, Math.floor(2 * fillRatio)))

export class Splits {
  readonly #replica: Replica
  readonly #leadership: Pick<Leadership, 'evaluator' | 'proposeAdmin'>
  readonly #groups: KeyGroups | undefined
  /** The split being prepared. Pages and replies for any other are ignored. */
  #attempt: Attempt | undefined
  #abortedMs = Number.NEGATIVE_INFINITY
  /**
   * The share of the threshold that the divisible rows lacked at the last scan, and the lowest fill
   * ratio since.
   */
  #shortfall = { lacking: 0, lowestRatio: 0 }

  constructor(
    replica: Replica,
    leadership: Pick<Leadership, 'evaluator' | 'proposeAdmin'>,
    groups?: KeyGroups,
  ) {
    this.#groups = groups
    this.#replica = replica
    this.#leadership = leadership
  }

  /**
   * The region is due to split. If it gets no writes, or rejects them, nothing else keeps it
   * ticking.
   */
  get waiting(): boolean {
    const { state, splittable, size, load } = this.#replica
    const due = (load.isBusy && this.#canSpreadLoad) || (splittable && this.#fillRatio(size) >= 1)
    return due && !state.mode.sealed && this.#leadership.evaluator !== undefined
  }

  /** Checks size and load. */
  tick(): void {
    const { context, load, state, size, adminPending, splittable } = this.#replica
    const hotKey = load.pollSplitKey((row) => this.#splitKeyOf(row))
    if (this.#attempt !== undefined || adminPending || state.mode.sealed) return
    // A merge or split can make the region count as splittable again, and then it may reject
    // writes.
    const retryMs = splittable ? RETRY_MS : UNSPLITTABLE_RETRY_MS
    if (context.nowMs < this.#abortedMs + retryMs || this.#leadership.evaluator === undefined)
      return
    const fillRatio = this.#fillRatio(size)
    const shortfall = this.#shortfall
    shortfall.lowestRatio = Math.min(shortfall.lowestRatio, fillRatio)
    const hasGrown = fillRatio >= shortfall.lowestRatio + shortfall.lacking
    if (fillRatio >= 1 && (splittable || hasGrown)) {
      if (!this.#useSlot()) return
      this.#start({ target: partsFor(fillRatio), ids: undefined, driverEpoch: 0 })
    } else if (hotKey !== undefined && this.#canSpreadLoad && this.#isInterior(hotKey)) {
      this.#start({ target: [hotKey], ids: undefined, driverEpoch: 0 })
    }
  }

  /** Returns an error, or undefined if the split has started. */
  executeStep(order: SplitStep, driverEpoch: number): string | undefined {
    if (this.#replica.adminPending) return 'a split or merge is in progress'
    const { keys, children } = order
    if (keys.length > 0) {
      const problem =
        validateSplit(this.#replica.descriptor, order) ??
        keys.map((key) => this.#groups?.checkSplitKey(key)).find(Boolean)
      if (problem !== undefined) return problem
    } else if (children.length === 0) return 'a split needs ids for its new regions'
    const target = keys.length > 0 ? keys : children.length + 1
    this.#start({ target, ids: children, driverEpoch })
    return undefined
  }

  /** Abandons a split that is not proposed yet. */
  stop(): void {
    this.#replica.load.forgetWork()
    this.#attempt = undefined
  }

  /**
   * If the cluster has only one thread for both parts, a split costs a scan, and halves their
   * batches.
   */
  get #canSpreadLoad(): boolean {
    const { descriptor, flare, options } = this.#replica
    const isOnlyStore = descriptor.peers.length === 1 && flare.placement.replicas !== 1
    return !isOnlyStore || options.workers > 1 || options.userThreads > 1
  }

  /** A size as a multiple of the split threshold. */
  #fillRatio({ bytes, rows }: Size): number {
    const { splitBytes, splitRows } = this.#replica.flare.region
    return Math.max(bytes / splitBytes, rows / splitRows)
  }

  #useSlot(): boolean {
    return this.#replica.scanSlots.split.use(this.#replica, this.#replica.context.nowMs)
  }

  #splitKeyOf(row: Bytes): Bytes {
    return this.#groups?.splitKeyOf(row) ?? row
  }

  #isInterior(key: Bytes): boolean {
    const { descriptor } = this.#replica
    return containsKey(descriptor, key) && !equalBytes(descriptor.from, key)
  }

  #start(attempt: Attempt): void {
    this.#attempt = attempt
    if (this.#groups === undefined || typeof attempt.target !== 'number') {
      this.#sample(attempt)
      return
    }
    // A region with only one large group would otherwise be scanned again and again.
    this.#readEnd(false, (first) =>
      this.#readEnd(true, (last) => {
        if (attempt !== this.#attempt) return
        if (equalBytes(first, last)) this.#splitAt(attempt, { keys: [], sizes: [] })
        else this.#sample(attempt)
      }),
    )
  }

  /** Finds the split key of the region's first or last row. */
  #readEnd(reverse: boolean, done: (key: Bytes) => void): void {
    const { context, data, descriptor } = this.#replica
    context.scan(
      { ...data.versions(descriptor), reverse },
      { rows: 1, bytes: 1, omitsValues: true },
      ({ rows: [row] }) =>
        done(row === undefined ? EMPTY : this.#splitKeyOf(versionOf(row[0]).key)),
    )
  }

  #sample(attempt: Attempt): void {
    const { context, data, descriptor, isEventual } = this.#replica
    const range = isEventual
      ? new EventualKeys(descriptor.namespace).range(descriptor)
      : data.versions(descriptor)
    const sample = new SplitSampler()
    const divisible = new SplitSampler()
    scanRanges(context, [range], {
      limit: { ...BACKGROUND_PAGE_LIMIT, omitsValues: true },
      isCancelled: () => attempt !== this.#attempt,
      onRows: (rows) => {
        this.#useSlot()
        for (const stored of rows) {
          const [key] = stored
          const row = isEventual ? eventualKeyOf(key) : versionOf(key).key
          const [splitKey, bytes] = [this.#splitKeyOf(row), rowBytes(stored)]
          sample.add(splitKey, bytes)
          if (!this.#groups?.describesRegion(row)) divisible.add(splitKey, bytes)
        }
      },
      onEnd: () => this.#onSampled(attempt, sample, divisible),
    })
  }

  #onSampled(attempt: Attempt, sample: SplitSampler, divisible: SplitSampler): void {
    const { target, ids } = attempt
    const { eventualData } = this.#replica
    const isAutomatic = typeof target === 'number' && ids === undefined
    const fillRatio = this.#fillRatio(divisible.size)
    // Eventual writes are blind, so the estimate counts overwritten rows as new ones.
    if (eventualData !== undefined) {
      eventualData.size = sample.size
      if (isAutomatic && fillRatio < 1) {
        this.#abort('the region is smaller than estimated')
        return
      }
    }
    let keys = typeof target === 'number' ? divisible.splitPoints(target).keys : target
    if (isAutomatic && this.#groups !== undefined) {
      // Otherwise the first part would split again and again, each time with more old versions.
      const lacking = Math.max(0, MIN_DIVISIBLE_RATIO - fillRatio)
      this.#shortfall = { lacking, lowestRatio: this.#fillRatio(this.#replica.size) }
      keys = lacking > 0 ? [] : divisible.splitPoints(partsFor(fillRatio)).keys
    }
    this.#splitAt(attempt, { keys, sizes: sample.sizesAt(keys) })
  }

  #splitAt(attempt: Attempt, points: SplitPoints): void {
    const { ids } = attempt
    this.#replica.splittable = points.keys.length > 0
    if (points.keys.length === 0) this.#abort('there is no key to split at')
    else if (ids === undefined) this.#requestIds(attempt, points)
    else this.#propose(attempt, points, ids.slice(0, points.keys.length))
  }

  #requestIds(attempt: Attempt, points: SplitPoints): void {
    const { context, driver, id, descriptor } = this.#replica
    context.ask(
      driver,
      { kind: 'ask-split', region: id, epoch: descriptor.epoch, parts: points.keys.length + 1 },
      { timeoutMs: ASK_TIMEOUT_MS },
      (result) => {
        if (attempt !== this.#attempt) return
        if (result.ok) this.#propose(attempt, points, result.value.ids)
        else this.#abort('the placement driver allocated no ids')
      },
    )
  }

  #propose(
    { driverEpoch }: Attempt,
    { keys, sizes }: SplitPoints,
    children: readonly SplitIds[],
  ): void {
    const { descriptor, adminPending } = this.#replica
    const { epoch } = descriptor
    const entry: SplitEntry = { type: 'split', epoch, driverEpoch, keys, children, sizes }
    const ready = this.#leadership.evaluator !== undefined && !adminPending
    const error =
      validateSplit(descriptor, entry) ??
      (ready ? this.#leadership.proposeAdmin(entry) : 'not-ready')
    if (error === undefined) this.#attempt = undefined
    else this.#abort(error)
    this.#replica.raftPeer.process()
  }

  #abort(reason: string): void {
    const { context } = this.#replica
    context.log.info({ reason }, 'split abandoned')
    this.#attempt = undefined
    this.#abortedMs = context.nowMs
  }
}
