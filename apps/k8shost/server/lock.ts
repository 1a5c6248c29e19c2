/** The Chainfire lock that makes one server the active one. */

import { hostname } from 'node:os'
import { type PlasmaClient, textOf } from 'plasma/chainfire'
import { LOCK_KEY } from '../names.ts'

const TTL_SECONDS = 10

export class ServerLock {
  readonly #client: PlasmaClient
  #lease: bigint | undefined

  constructor(client: PlasmaClient) {
    this.#client = client
  }

  /** Takes or renews the lock. Returns the other server's name if that holds it. Rejects if Plasma fails. */
  async otherHolder(): Promise<string | undefined> {
    const { kv, lease } = this.#client
    const ttl = this.#lease && (await lease.keepAlive(this.#lease, { timeoutMs: 2000 }))
    if (this.#lease === undefined || !ttl) this.#lease = (await lease.grant(TTL_SECONDS)).id
    for (const key = LOCK_KEY; ; ) {
      const [held] = (await kv.get(key)).kvs
      if (held !== undefined) return held.lease === this.#lease ? undefined : textOf(held.value)
      const value = `${hostname()}, process ${process.pid}`
      await kv.txn({
        compare: [{ key, target: 'version', is: '=', to: 0 }],
        success: [{ op: 'put', key, value, lease: this.#lease }],
      })
    }
  }

  async release(): Promise<void> {
    if (this.#lease !== undefined) await this.#client.lease.revoke(this.#lease)
  }
}
