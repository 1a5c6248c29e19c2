/**
 * Before an eventual namespace becomes a strong one: peers that were removed from its regions, and have not handed over
 * what they hold. Every store is asked; one that cannot be may hold some.
 */

import type { NodeName } from '../../../base/ids.ts'
import type { NamespaceId } from '../../../core/region/types.ts'
import type { AskOutcome, Context } from '../../../runtime/actor.ts'
import { address } from '../../../runtime/address.ts'
import type { StoreResidentsAre } from '../../../wire/messages/store.ts'
import type { Driving } from './driving.ts'
import type { Leaders } from './leaders.ts'

export class StrayPeers {
  readonly #namespace: NamespaceId
  readonly #driving: Driving
  readonly #leaders: Leaders
  /** What is to be said of a store; an empty text: nothing. */
  readonly #stores = new Map<NodeName, string>()

  constructor(namespace: NamespaceId, driving: Driving, leaders: Leaders) {
    this.#namespace = namespace
    this.#driving = driving
    this.#leaders = leaders
  }

  get waits(): string {
    const [first] = [...this.#stores].filter(([, why]) => why !== '')
    return first === undefined ? '' : `; store ${first[0]} ${first[1]}`
  }

  /** Asks who has not answered; true: nobody holds any. */
  clear(context: Context): boolean {
    let clear = true
    for (const { name, state } of this.#driving.picture.stores.values()) {
      if (state === 'gone' || this.#stores.get(name) === '') continue
      clear = false
      this.#ask(name, context)
    }
    return clear
  }

  #ask(store: NodeName, context: Context): void {
    if (!this.#stores.has(store)) this.#stores.set(store, 'has not been asked')
    const message = { kind: 'store.residents', namespace: this.#namespace } as const
    this.#leaders.ask(address(store, 'store', store), message, context, (outcome) =>
      this.#stores.set(store, this.#said(outcome)),
    )
  }

  #said(outcome: AskOutcome): string {
    if (!outcome.ok || outcome.message.kind !== 'store.residents-are') {
      return 'does not answer, and may hold writes of its own'
    }
    const { picture } = this.#driving
    const { residents } = outcome.message as StoreResidentsAre
    const stray = residents.find(
      ({ region, peer }) =>
        !picture.regions.get(region)?.descriptor.peers.some((it) => it.peer === peer),
    )
    return stray === undefined
      ? ''
      : `has peer ${stray.peer} of region ${stray.region}, which has to hand over`
  }
}
