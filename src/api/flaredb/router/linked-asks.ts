/**
 * Questions to actors that may live on other nodes. One that is on its way when the link to its node is lost ends
 * soon after, like one whose time is over: whether it was heard, nobody knows.
 */

import type { NodeName } from '../../../base/ids.ts'
import { NumberMap } from '../../../base/number-map.ts'
import type { AskOutcome } from '../../../runtime/actor.ts'
import type { Address } from '../../../runtime/address.ts'
import type { Message } from '../../../runtime/message.ts'
import type { Outside } from '../../../runtime/outside.ts'

/** While anything is open. */
const LOOK_MS = 100

interface Asked {
  readonly node: NodeName
  end(outcome: AskOutcome): void
}

export class LinkedAsks {
  readonly #outside: Outside
  readonly #open = new NumberMap<Asked>()
  #last = 0
  #looking = false

  constructor(outside: Outside) {
    this.#outside = outside
  }

  ask(to: Address, message: Message, timeoutMs: number, done: (outcome: AskOutcome) => void): void {
    this.#last += 1
    const number = this.#last
    const asked: Asked = {
      node: to.node,
      end: (outcome) => {
        if (this.#open.delete(number)) done(outcome)
      },
    }
    this.#open.set(number, asked)
    this.#outside.askThen(to, message, timeoutMs, asked.end)
    this.#lookSoon()
  }

  #lookSoon(): void {
    if (this.#looking || this.#open.size === 0) return
    this.#looking = this.#outside.later(LOOK_MS, () => {
      this.#looking = false
      this.#look()
      this.#lookSoon()
    })
  }

  #look(): void {
    const nodes = new Set(this.#open.values().map(({ node }) => node))
    for (const node of nodes) {
      if (this.#outside.reaches(node)) continue
      for (const asked of this.#open.values()) {
        if (asked.node === node) asked.end({ ok: false, reason: 'timeout' })
      }
    }
  }
}
