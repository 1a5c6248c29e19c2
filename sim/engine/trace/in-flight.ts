/**
 * Finds the sender of a received message. Messages carry no ID, and adding one would change their
 * size and therefore the run, so they are matched by sender, receiver and encoded content.
 */

import type { ActorKind, Address, AskResult, Protocol } from '../../../src/runtime/index.ts'
import { EXTERNAL } from '../../../src/runtime/placement.ts'
import { hashBytes, hashText, mixWords } from '../world/hash.ts'

/** Lost messages are never received. These limits bound them to about 32 MiB. */
const MAX_KEYS = 50_000
const MAX_EQUAL_MESSAGES = 64

export class InFlight<Sender> {
  readonly #protocols = new Map<string, Protocol>()
  readonly #senders = new Map<string, Sender[]>()

  register(kinds: readonly ActorKind[]): void {
    for (const { kind, protocol } of kinds) this.#protocols.set(kind, protocol)
  }

  messageKey(from: Address, to: Address, message: { readonly kind: string }): string {
    const body = this.#protocols.get(to.kind)?.[message.kind]?.body
    return keyOf(from, to, message.kind, () => body?.encode(message))
  }

  replyKey(from: Address, to: Address, kind: string, result: AskResult<unknown, unknown>): string {
    const request = this.#protocols.get(from.kind)?.[kind]
    return keyOf(from, to, `reply ${kind}`, () => {
      if (request?.type !== 'request') return undefined
      if (result.ok) return request.reply.encode(result.value)
      return [result.reason, result.reason === 'rejected' && request.error.encode(result.error)]
    })
  }

  add(key: string, sender: Sender): void {
    const senders = this.#senders.get(key) ?? []
    if (senders.push(sender) > MAX_EQUAL_MESSAGES) senders.shift()
    this.#senders.set(key, senders)
    if (this.#senders.size <= MAX_KEYS) return
    for (const oldest of [...this.#senders.keys()].slice(0, MAX_KEYS / 2))
      this.#senders.delete(oldest)
  }

  /** The senders of the messages that have not been received. */
  get remaining(): Sender[] {
    return [...this.#senders.values()].flat()
  }

  /** Of equal messages it takes the latest, because earlier ones may have been lost. */
  take(key: string): Sender | undefined {
    const senders = this.#senders.get(key)
    if (senders?.length === 1) this.#senders.delete(key)
    return senders?.pop()
  }
}

function keyOf(from: Address, to: Address, kind: string, encode: () => unknown): string {
  const route = `${nameOf(from)} ${nameOf(to)} ${kind}`
  try {
    return `${route} ${digest(encode())}`
  } catch {
    // The runtime reports a message that does not fit its protocol.
    return route
  }
}

/** An external caller does not know its own key. */
const nameOf = ({ node, kind, key }: Address): string =>
  kind === EXTERNAL ? node : `${node}/${kind}/${key}`

function digest(value: unknown): number {
  if (value instanceof Uint8Array) return hashBytes(value)
  if (typeof value !== 'object' || value === null) return hashText(String(value ?? ''))
  return Object.values(value).reduce((hash: number, item) => mixWords(hash, digest(item)), 1)
}
