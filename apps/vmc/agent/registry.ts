/** A host's capacity, kept in Chainfire under a lease. */

import { type PlasmaClient, textOf } from 'plasma-cluster/chainfire'
import { MAX_HOSTS } from '../actors/protocol.ts'
import { type Registration, registration } from '../actors/scheduler.ts'
import type { Registered, Registry } from './environment.ts'

export const HOSTS_PREFIX = '/vmc/hosts/'

export class ChainfireRegistry implements Registry {
  readonly #client: PlasmaClient
  readonly #own: Registration
  readonly #ttlSeconds: number
  #lease: bigint | undefined

  constructor(client: PlasmaClient, own: Registration, ttlSeconds: number) {
    this.#client = client
    this.#own = own
    this.#ttlSeconds = ttlSeconds
  }

  /** The lease is never revoked, so that a quick restart of the agent goes unnoticed. */
  async renew(): Promise<Registered> {
    const { kv, lease } = this.#client
    const options = { timeoutMs: (this.#ttlSeconds * 1000) / 3 }
    if (this.#lease === undefined || (await lease.keepAlive(this.#lease, options)) <= 0) {
      this.#lease = (await lease.grant(this.#ttlSeconds, options)).id
    }
    const list = () => kv.get(HOSTS_PREFIX, { ...options, prefix: true, limit: MAX_HOSTS })
    let listed = await list()
    if (!listed.kvs.some((each) => each.lease === this.#lease)) {
      const value = JSON.stringify(this.#own)
      await kv.put(HOSTS_PREFIX + this.#own.name, value, { ...options, lease: this.#lease })
      listed = await list()
    }
    const hosts = listed.kvs
      .toSorted((a, b) => a.createRevision - b.createRevision)
      .flatMap(({ value }) => parse(textOf(value)))
    return { revision: listed.revision, hosts }
  }
}

/** A key that someone else has put here must not stop the reports on all hosts. */
function parse(text: string): Registration[] {
  try {
    return [registration.parse(JSON.parse(text))]
  } catch {
    return []
  }
}
