/**
 * This store's word to the driver, once a second: how much it carries, and how the regions stand that it leads:
 * all of them for a driver that is new, else those that said something since it last answered. That it leads a region does not
 * wait for the next second: whoever looks for a part that was just split off asks the driver for it.
 */

import type { RegionId } from '../../../core/region/types.ts'
import type { AskOutcome, Context } from '../../../runtime/actor.ts'
import { address } from '../../../runtime/address.ts'
import type { Message } from '../../../runtime/message.ts'
import { type DriverRefused, REGIONS_AT_ONCE } from '../../../wire/messages/driver.ts'
import type {
  DriverBeat,
  DriverBeaten,
  RegionOrphan,
} from '../../../wire/messages/driver-stores.ts'
import type { RegionSafePoint } from '../../../wire/messages/region.ts'
import type { StoreReport } from '../../../wire/messages/store.ts'
import type { TreeOptions, TreePorts } from '../../options.ts'
import { type FlareOptions, PLACEMENT_DRIVER, SYSTEM } from '../options.ts'
import { REGION } from '../region/replica.ts'
import { Allowances } from './allowances.ts'
import type { Inventory } from './inventory.ts'

const BEAT_MS = 1000
/** Until a driver has answered: nobody can use a young cluster before. */
const FIRST_BEATS_MS = 100
const ASK_MS = 3000
const ORPHANS_MAX = 256
/** With each beat, of those that have a leader as far as they know. */
const ASKED_AFTER = 8
const TAG = 'beat'
export const BEAT_TIMER = 'beat'
/** Parts of one split come to be led at about the same time. */
const NEWS_MS = 10
export const NEWS_TIMER = 'news'

const isReplaced = (message: Message): boolean =>
  message.kind === 'driver.refused' && (message as DriverRefused).reason === 'replaced'

export class Beats {
  readonly #inventory: Inventory
  readonly #options: TreeOptions
  readonly #flare: FlareOptions
  readonly #ports: TreePorts
  readonly #allowances: Allowances
  /** Led here, and not told as they are now. */
  readonly #untold = new Set<RegionId>()
  readonly #led = new Set<RegionId>()
  /** Led here before, which the driver may still believe. */
  readonly #left = new Set<RegionId>()
  /** In the beat under way. */
  #telling: readonly RegionId[] | undefined
  #leaving: readonly RegionId[] = []
  #driverEpoch = 0
  #safePoint = 0n
  /** Peers asked after in this turn round. */
  #asked = 0
  /** It leads regions that it did not lead before, and has not said so. */
  #news = false
  /** Since the last beat, and in the second before it. */
  #work = { writes: 0, reads: 0 }
  #worked = { writes: 0, reads: 0 }

  constructor(inventory: Inventory, options: TreeOptions, flare: FlareOptions, ports: TreePorts) {
    this.#inventory = inventory
    this.#options = options
    this.#flare = flare
    this.#ports = ports
    this.#allowances = new Allowances(inventory, options.node)
  }

  reported({ descriptor, leads, writes, reads }: StoreReport, context: Context): void {
    this.#work.writes += writes
    this.#work.reads += reads
    if (!leads) {
      this.left(descriptor.id)
      return
    }
    if (!this.#led.has(descriptor.id) && !this.#news) {
      this.#news = true
      context.setTimer(NEWS_TIMER, NEWS_MS)
    }
    this.#leads(descriptor.id)
  }

  /** It leads that region no more, or has no peer of it. */
  left(region: RegionId): void {
    this.#untold.delete(region)
    if (this.#led.delete(region)) this.#left.add(region)
  }

  #leads(region: RegionId): void {
    this.#untold.add(region)
    this.#led.add(region)
    this.#left.delete(region)
  }

  /** On the grid of the clock. */
  begin(context: Context): void {
    const everyMs = this.#driverEpoch === 0 ? FIRST_BEATS_MS : BEAT_MS
    context.setTimer(BEAT_TIMER, everyMs - (context.nowMs % everyMs))
  }

  beat(context: Context): void {
    this.begin(context)
    this.#worked = this.#work
    this.#work = { writes: 0, reads: 0 }
    this.#tell(context)
  }

  /** Unless a beat has told them meanwhile. */
  tellNews(context: Context): void {
    if (this.#news) this.#tell(context)
  }

  #tell(context: Context): void {
    if (this.#telling !== undefined) return
    this.#news = false
    this.#telling = [...this.#untold].slice(0, REGIONS_AT_ONCE)
    const beat: DriverBeat = {
      kind: 'driver.beat',
      incarnation: this.#options.incarnation,
      labels: this.#flare.labels,
      load: this.#load(context),
      driverEpoch: this.#driverEpoch,
      reports: this.#telling.flatMap((region) => this.#report(region)),
      left: [...this.#left].slice(0, REGIONS_AT_ONCE),
      orphans: this.#orphans(),
    }
    this.#leaving = beat.left
    for (const region of this.#telling) this.#untold.delete(region)
    const to = address(this.#options.node, PLACEMENT_DRIVER, SYSTEM)
    context.ask(to, beat, { tag: TAG, timeoutMs: ASK_MS })
  }

  ownsTag(tag: string): boolean {
    return tag === TAG
  }

  answered(outcome: AskOutcome, context: Context): void {
    const told = this.#telling ?? []
    this.#telling = undefined
    if (outcome.ok && isReplaced(outcome.message)) {
      context.fatal(
        `the cluster knows store ${this.#options.node} by another data directory, which replaced this one; ` +
          'use that directory, or start with --rejoin to come back empty',
      )
    }
    if (!outcome.ok || outcome.message.kind !== 'driver.beaten') {
      for (const region of told) this.#untold.add(region)
      return
    }
    for (const region of this.#leaving) this.#left.delete(region)
    const { driverEpoch, safePoint, allowances } = outcome.message as DriverBeaten
    if (driverEpoch !== this.#driverEpoch) this.#tellAll()
    this.#driverEpoch = driverEpoch
    if (safePoint > this.#safePoint) this.#collect(safePoint, context)
    this.#allowances.told(allowances, context)
    if (this.#untold.size > REGIONS_AT_ONCE || this.#news) this.#tell(context)
  }

  #report(region: RegionId): DriverBeat['reports'] {
    const report = this.#inventory.find(region)?.report
    if (report === undefined || !report.leads) return []
    const { descriptor, term, bytes, keys, writes, reads, oldestLock } = report
    return [{ descriptor, term, bytes, keys, writes, reads, oldestLock }]
  }

  #load({ meter }: Context): DriverBeat['load'] {
    let leaders = 0
    let bytes = 0
    let peers = 0
    let lagMs = 0
    for (const { report } of this.#inventory.residents()) {
      peers += 1
      lagMs = Math.max(lagMs, report?.lagMs ?? 0)
      bytes += report?.bytes ?? 0
      if (report?.leads) leaders += 1
    }
    meter.gauge('plasma_store_regions', peers)
    meter.gauge('plasma_store_leaders', leaders)
    meter.gauge('plasma_store_region_bytes', bytes)
    meter.gauge('plasma_flare_eventual_lag_seconds', lagMs / 1000)
    const { freeBytes } = this.#ports.disk()
    return { peers, leaders, bytes, ...this.#worked, freeBytes }
  }

  /** Peers that have not heard of a leader for long; and some others, in turn: one asleep never looks for a leader. */
  #orphans(): readonly RegionOrphan[] {
    const residents = [...this.#inventory.residents()]
    const orphans = residents.filter(({ report }) => report?.orphan).slice(0, ORPHANS_MAX)
    const others = residents.filter(({ report }) => report && !report.leads && !report.orphan)
    if (this.#asked >= others.length) this.#asked = 0
    const asked = others.slice(this.#asked, this.#asked + ASKED_AFTER)
    this.#asked += asked.length
    return [...orphans, ...asked].map(({ report, descriptor, peer }) => ({
      descriptor: report?.descriptor ?? descriptor,
      peer,
    }))
  }

  #tellAll(): void {
    for (const { report, descriptor } of this.#inventory.residents()) {
      if (report?.leads) this.#untold.add(descriptor.id)
    }
  }

  /** The leaders of regions drop what nobody may read any more. */
  #collect(safePoint: DriverBeaten['safePoint'], context: Context): void {
    this.#safePoint = safePoint
    const told: RegionSafePoint = { kind: 'region.safe-point', safePoint }
    for (const { report, descriptor } of this.#inventory.residents()) {
      const at = address(this.#options.node, REGION, String(descriptor.id))
      if (report?.leads) context.send(at, told)
    }
  }
}
