/**
 * Starts and stops the regions of its shard, at the store's word: actors are started by somebody of their own
 * shard. A new life asks the store who lives here, and so does one that missed some of its word.
 */

import type { Actor, ActorKind, AskOutcome, Context, Input } from '../../../runtime/actor.ts'
import { address } from '../../../runtime/address.ts'
import type { Message } from '../../../runtime/message.ts'
import type { KeeperSettled } from '../../../wire/messages/keeper.ts'
import type {
  KeeperHello,
  KeeperRegions,
  KeeperStart,
  KeeperStop,
} from '../../../wire/messages/store.ts'
import { REGION } from '../region/replica.ts'
import { STORE } from '../store/behavior.ts'
import { BEGINNINGS_TIMER, Beginnings } from './beginnings.ts'
import { ROUNDS_TIMER, Rounds } from './rounds.ts'

export const REGION_KEEPER = 'region-keeper'

/** What pulse, store and the node want of all regions of the shard. */
const FORWARDED = new Set(['pulse.ask', 'region.report', 'region.hand-over'])
const HELLO_MS = 3000
const AGAIN_MS = 200
const HELLO = 'hello'

export function regionKeeperKind(): ActorKind {
  return { kind: REGION_KEEPER, create: (at) => new RegionKeeper(Number(at.key)) }
}

class RegionKeeper implements Actor {
  readonly #shard: number
  readonly #regions = new Set<number>()
  readonly #beginnings = new Beginnings()
  readonly #rounds = new Rounds()

  constructor(shard: number) {
    this.#shard = shard
  }

  receive(input: Input, context: Context): void {
    switch (input.type) {
      case 'start':
      case 'missed':
        this.#ask(context)
        return
      case 'timer':
        this.#timer(input.name, context)
        return
      case 'answer':
        this.#answered(input.outcome, context)
        return
      case 'message':
        this.#message(input.message, context)
        return
      default:
        return
    }
  }

  inspect(): object {
    return { regions: this.#regions.size }
  }

  #timer(name: string, context: Context): void {
    if (name === BEGINNINGS_TIMER) this.#beginnings.look(context)
    else if (name === ROUNDS_TIMER) this.#rounds.go(context)
    else this.#ask(context)
  }

  #message(message: Message, context: Context): void {
    switch (message.kind) {
      case 'keeper.start':
        this.#bear(message as KeeperStart, context)
        return
      case 'keeper.regions':
        this.#begin(message as KeeperRegions, context)
        return
      case 'keeper.settled':
        this.#beginnings.settled((message as KeeperSettled).region, context)
        return
      case 'keeper.stop':
        this.#stop(message as KeeperStop, context)
        return
      default:
        if (FORWARDED.has(message.kind)) this.#rounds.begin(message, this.#regions, context)
    }
  }

  #ask(context: Context): void {
    const hello: KeeperHello = { kind: 'keeper.hello', shard: this.#shard }
    const { node } = context.self
    context.ask(address(node, STORE, node), hello, { tag: HELLO, timeoutMs: HELLO_MS })
  }

  #answered(outcome: AskOutcome, context: Context): void {
    if (outcome.ok) this.#begin(outcome.message as KeeperRegions, context)
    else context.setTimer(HELLO, AGAIN_MS)
  }

  #begin({ regions }: KeeperRegions, context: Context): void {
    const fresh = regions.filter((region) => !this.#regions.has(region))
    for (const region of fresh) this.#regions.add(region)
    this.#beginnings.begin(fresh, context)
  }

  /** Just founded, invited or split off: nothing of it has to be waited for. */
  #bear({ region, campaign }: KeeperStart, context: Context): void {
    this.#regions.add(region)
    context.start(REGION, String(region))
    const at = address(context.self.node, REGION, String(region))
    if (campaign === 'at-once') context.sendNow(at, { kind: 'region.campaign' })
    if (campaign === 'in-turn') context.sendNow(at, { kind: 'region.stand' })
  }

  #stop({ region }: KeeperStop, context: Context): void {
    this.#regions.delete(region)
    context.stop(REGION, String(region))
  }
}
