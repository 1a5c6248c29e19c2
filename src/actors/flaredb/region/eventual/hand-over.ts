/**
 * Rows that leave this disk are first known to be elsewhere: range by range, as the driver's routes have them, a synced
 * replica of whoever has the keys now is given what it lacks. Goes on until all is done; nothing is given up.
 */

import { type Bytes, EMPTY } from '../../../../base/bytes.ts'
import { intersect, type Range } from '../../../../core/region/descriptor.ts'
import type { RegionDescriptor, RoutedRegion } from '../../../../core/region/types.ts'
import type { AskOutcome, Context, Input } from '../../../../runtime/actor.ts'
import { address } from '../../../../runtime/address.ts'
import { PAGE } from '../../../../storage/pages.ts'
import type { Row } from '../../../../storage/store.ts'
import type { DriverRoutes, DriverRoutesAre } from '../../../../wire/messages/driver.ts'
import { PLACEMENT_DRIVER, SYSTEM } from '../../options.ts'
import type { Replica } from '../replica.ts'
import type { Incoming } from './incoming.ts'
import type { Shelf } from './shelf.ts'
import { Walk } from './walk.ts'

const TAG = 'eventual:leave:'
const ROUTES_TAG = `${TAG}routes`
const DROP_TAG = `${TAG}drop`
const TIMER = `${TAG}again`
const ASK_MS = 3000
const AGAIN_MS = 300

export interface HandOverParts {
  readonly replica: Replica
  readonly shelf: Shelf
  readonly incoming: Incoming
  readonly ranges: readonly Range[]
  /** Whether rows are dropped here once they are there. */
  readonly drop: boolean
  done(context: Context): void
}

export class HandOver {
  readonly #parts: HandOverParts
  /** The first is being handed over. */
  #left: Range[]
  #walk: Walk | undefined
  /** What the walk under way covers. */
  #covers: Range = { from: EMPTY, to: EMPTY }
  #tries = 0

  constructor(parts: HandOverParts) {
    this.#parts = parts
    this.#left = [...parts.ranges]
  }

  begin(context: Context): void {
    context.mark('eventual.handing-over')
    this.#ask(context)
  }

  /** Takes the input if it belongs here. */
  takes(input: Input, context: Context): boolean {
    switch (input.type) {
      case 'timer':
        if (input.name !== TIMER) return false
        this.#ask(context)
        return true
      case 'answer':
        if (input.tag === ROUTES_TAG) this.#routes(input.outcome, context)
        else if (this.#walk?.ownsTag(input.tag)) this.#walk.answered(input.outcome, context)
        else return input.tag.startsWith(TAG)
        return true
      case 'scanned':
        if (input.tag === DROP_TAG) this.#dropped(input.rows, input.more, context)
        else if (this.#walk?.ownsTag(input.tag)) this.#walk.page(input.rows, input.more, context)
        else return input.tag.startsWith(TAG)
        return true
      default:
        return false
    }
  }

  #ask(context: Context): void {
    const [range] = this.#left
    if (range === undefined) {
      context.mark('eventual.handed-over')
      this.#parts.done(context)
      return
    }
    const { descriptor, options } = this.#parts.replica
    const { namespace } = descriptor
    const ask: DriverRoutes = { kind: 'driver.routes', namespace, from: range.from, limit: 1 }
    const to = address(options.node, PLACEMENT_DRIVER, SYSTEM)
    context.ask(to, ask, { tag: ROUTES_TAG, timeoutMs: ASK_MS })
  }

  #routes(outcome: AskOutcome, context: Context): void {
    const [range] = this.#left
    const known = outcome.ok && outcome.message.kind === 'driver.routes-are'
    const [route] = known ? (outcome.message as DriverRoutesAre).regions : []
    const covers = route && range && intersect(route.descriptor, range)
    if (route === undefined || covers === undefined) this.#again(context)
    else this.#give(route, covers, context)
  }

  /** To one of those who have the keys now, another one each time. */
  #give({ descriptor }: RoutedRegion, covers: Range, context: Context): void {
    const { replica, shelf, incoming } = this.#parts
    const takers = descriptor.peers.filter(
      ({ store, role }) => role === 'voter' && store !== replica.options.node,
    )
    const taker = takers[this.#tries % Math.max(1, takers.length)]
    this.#tries += 1
    if (taker === undefined) {
      this.#again(context)
      return
    }
    this.#covers = covers
    this.#walk = new Walk({
      shelf,
      incoming,
      target: address(taker.store, 'region', String(descriptor.id)),
      range: covers,
      giving: true,
      tag: `${TAG}walk ${this.#tries}`,
      hooks: {
        begun: (theirs) => theirs.synced,
        saw: () => {},
        ended: (why, later) => this.#given(why, later),
      },
    })
    this.#walk.begin(context)
  }

  #given(why: string | undefined, context: Context): void {
    const compared = this.#walk?.compared ?? false
    this.#walk = undefined
    if (why !== undefined || !compared) this.#again(context)
    else if (this.#parts.drop) this.#drop(context)
    else this.#next(context)
  }

  #drop(context: Context): void {
    context.scan(this.#parts.shelf.keys.range(this.#covers), PAGE, DROP_TAG)
  }

  #dropped(rows: readonly Row[], more: boolean, context: Context): void {
    context.write(rows.map(([key]) => ({ type: 'delete', key })))
    if (more) this.#drop(context)
    else this.#next(context)
  }

  /** What lies behind what is done. */
  #next(context: Context): void {
    const [range, ...rest] = this.#left
    const { to } = this.#covers
    const left = range && behind(range, to)
    this.#left = left === undefined ? rest : [left, ...rest]
    this.#ask(context)
  }

  #again(context: Context): void {
    context.setTimer(TIMER, AGAIN_MS + context.random(AGAIN_MS))
  }
}

function behind(range: Range, to: Bytes): Range | undefined {
  if (to.length === 0) return undefined
  return intersect(range, { from: to, to: EMPTY })
}

/** What of a region's keys lies outside of what it is to become. */
export function outside(
  before: Pick<RegionDescriptor, 'from' | 'to'>,
  then: Pick<RegionDescriptor, 'from' | 'to'>,
): readonly Range[] {
  const left =
    then.from.length === 0 ? undefined : intersect(before, { from: EMPTY, to: then.from })
  return [left, behind(before, then.to)].filter((range) => range !== undefined)
}
