/** Single keys of Chainfire or FlareDB, behind one interface. */

import type { PlasmaClient } from '../../src/client/connect.ts'
import { type FlareClient, VersionMismatch } from '../../src/client/flaredb/index.ts'
import { textOf } from '../../src/client/values.ts'

export interface Versioned {
  readonly value: string | undefined
  /** 0n if the key does not exist. */
  readonly version: bigint
}

export const ABSENT: Versioned = { value: undefined, version: 0n }

export interface Registers {
  get(key: string): Promise<Versioned>
  /** Chainfire returns the revision. */
  put(key: string, value: string): Promise<number | undefined>
  delete(key: string): Promise<unknown>
  /** Returns whether the key had this version. */
  compareAndSet(key: string, version: bigint, value: string): Promise<boolean>
}

/** Every failure reaches the history, as in the simulator. */
export const ONCE = { retry: false } as const

export const chainfireRegisters = ({ kv }: PlasmaClient): Registers => ({
  async get(key) {
    const [found] = (await kv.get(key, ONCE)).kvs
    return found ? { value: textOf(found.value), version: BigInt(found.modRevision) } : ABSENT
  },
  put: async (key, value) => (await kv.put(key, value, ONCE)).revision,
  delete: (key) => kv.delete(key, ONCE),
  async compareAndSet(key, version, value) {
    const compare = [{ key, target: 'mod', is: '=', to: Number(version) }] as const
    return (await kv.txn({ compare, success: [{ op: 'put', key, value }] }, ONCE)).succeeded
  },
})

/** The client library retries, so its deduplication is tested too. */
export const flareRegisters = (client: FlareClient): Registers => ({
  async get(key) {
    const row = await client.namespace().get(key)
    return row ? { value: textOf(row.value), version: row.version } : ABSENT
  },
  put: async (key, value) => void (await client.namespace().put(key, value)),
  delete: (key) => client.namespace().delete(key),
  async compareAndSet(key, version, value) {
    try {
      await client.namespace().cas(key, value, version)
      return true
    } catch (error) {
      if (error instanceof VersionMismatch) return false
      throw error
    }
  },
})
