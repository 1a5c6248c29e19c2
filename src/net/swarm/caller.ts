
import { Lane } from './lane.ts'
import type { Dht, Endpoint, KeyPair, SecretStream } from './stack.ts'

const DIAL_TIMEOUT_MS = 1_500

/** Opens outbound lanes. */
export class Dialer {
  readonly #dht: Dht
  readonly #pending = new Set<SecretStream>()
  #closed = false

  constructor(dht: Dht) {
    this.#dht = dht
  }

  /**
   * Connects to `addresses`, or through a DHT lookup if there are none. Resolves to undefined on failure; never
   * rejects.
   */
  dial(
    publicKey: Buffer,
    keyPair: KeyPair,
    addresses: readonly Endpoint[],
  ): Promise<Lane | undefined> {
    if (this.#closed) return Promise.resolve(undefined)
    const stream = this.#dht.connect(publicKey, { keyPair, relayAddresses: addresses })
    this.#pending.add(stream)
    return new Promise((resolve) => {
      const timer = setTimeout(() => stream.destroy(), DIAL_TIMEOUT_MS)
      const settle = (lane: Lane | undefined): void => {
        clearTimeout(timer)
        this.#pending.delete(stream)
        resolve(lane)
      }
      stream.on('error', () => {})
      stream.on('open', () => settle(new Lane(stream, 'outbound')))
      stream.on('close', () => settle(undefined))
    })
  }

  close(): void {
    this.#closed = true
    for (const stream of this.#pending) stream.destroy()
  }
}
