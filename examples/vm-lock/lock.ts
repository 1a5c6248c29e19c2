/**
 * A distributed lock on Chainfire. Its key is attached to a lease, so it is released if the holder
 * dies. A paused holder may not notice that it lost the lock, so writes are fenced by the lock's
 * revision.
 */

import { setTimeout as sleep } from 'node:timers/promises'
import type { Operation, PlasmaClient } from 'plasma-cluster/chainfire'

export class Lock {
  readonly #cluster: PlasmaClient
  readonly #key: string
  readonly #lease: bigint
  /** The key's create revision, which serves as the fencing token. */
  readonly #revision: number
  readonly #abortController = new AbortController()

  private constructor(cluster: PlasmaClient, key: string, lease: bigint, revision: number) {
    this.#cluster = cluster
    this.#key = key
    this.#lease = lease
    this.#revision = revision
  }

  /** Waits for the lock. It becomes free at most `ttl` seconds after its holder dies. */
  static async acquire(
    cluster: PlasmaClient,
    key: string,
    holder: string,
    ttl = 30,
  ): Promise<Lock> {
    for (;;) {
      const requestedMs = performance.now()
      const lease = await cluster.lease.grant(ttl)
      const { succeeded, revision } = await cluster.kv.txn({
        compare: [{ key, target: 'version', is: '=', to: 0 }],
        success: [{ op: 'put', key, value: holder, lease: lease.id }],
      })
      if (succeeded) {
        const lock = new Lock(cluster, key, lease.id, revision)
        void lock.#keepAlive(requestedMs, 1000 * lease.ttl)
        return lock
      }
      await cluster.lease.revoke(lease.id)
      await waitForDelete(cluster, key, revision + 1)
    }
  }

  /** Aborts when the lock is lost or released. The holder must then stop its work. */
  get signal(): AbortSignal {
    return this.#abortController.signal
  }

  /** Applies the operations atomically if the lock is still held, and returns whether it was. */
  async write(...operations: readonly Operation[]): Promise<boolean> {
    const held = { key: this.#key, target: 'create', is: '=', to: this.#revision } as const
    return (await this.#cluster.kv.txn({ compare: [held], success: operations })).succeeded
  }

  async release(): Promise<void> {
    this.#abortController.abort()
    await this.#cluster.lease.revoke(this.#lease)
  }

  async #keepAlive(requestedMs: number, ttlMs: number): Promise<void> {
    const timeoutMs = ttlMs / 4
    let expiresMs = requestedMs + ttlMs
    while (!this.signal.aborted && performance.now() < expiresMs) {
      const nowMs = performance.now()
      const ttl = await this.#cluster.lease.keepAlive(this.#lease, { timeoutMs }).catch(() => {})
      if (ttl !== undefined) expiresMs = nowMs + 1000 * ttl // 0 if the lease has expired
      await sleep(timeoutMs, undefined, { ref: false })
    }
    this.#abortController.abort()
  }
}

async function waitForDelete(
  cluster: PlasmaClient,
  key: string,
  startRevision: number,
): Promise<void> {
  for await (const { events } of cluster.watch(key, { startRevision })) {
    if (events.some(({ type }) => type === 'delete')) return
  }
}
