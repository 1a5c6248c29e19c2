/**
 * Computes scrypt hashes in libuv's thread pool. LevelDB needs that pool too, so all threads of a
 * node together run one hash at a time. Waiting sources take turns.
 */

import { scrypt } from 'node:crypto'
import { setTimeout as pause } from 'node:timers/promises'
import type { Bytes } from '../../../base/bytes.ts'

/** 32 MiB, and about as much CPU time as etcd's bcrypt. Changing it invalidates stored hashes. */
const SCRYPT = { N: 2 ** 15, r: 8, p: 1, maxmem: 64 * 1024 * 1024 }
const HASH_BYTES = 32

const MAX_WAITING_PER_SOURCE = 64
/** Beyond this number, only a source without a waiting hash may add one. */
const BUSY_WAITING = 128
const MAX_WAITING = 1024
/** After this time the lock counts as free, because its thread may have died. */
const LOCK_TIMEOUT_NS = 5_000_000_000n
const LOCK_POLL_MS = 2

/** Shared by the threads of a node: when the current hash times out, in `hrtime`, or 0. */
export const createHashLock = (): BigInt64Array => new BigInt64Array(new SharedArrayBuffer(8))

export class PasswordHasher {
  readonly #lock: BigInt64Array
  /** By source, in the order of their turns. */
  readonly #queues = new Map<string, (() => Promise<void>)[]>()
  #waiting = 0
  #isRunning = false

  constructor(lock: BigInt64Array) {
    this.#lock = lock
  }

  /** Returns undefined if too many hashes are waiting. */
  hash(source: string, password: string, salt: Bytes): Promise<Bytes> | undefined {
    const queue = this.#queues.get(source) ?? []
    const limit = this.#waiting < BUSY_WAITING ? MAX_WAITING_PER_SOURCE : 1
    if (queue.length >= limit || this.#waiting >= MAX_WAITING) return undefined
    return new Promise((resolve, reject) => {
      queue.push(() => derive(password, salt).then(resolve, reject))
      this.#queues.set(source, queue)
      this.#waiting++
      if (!this.#isRunning) void this.#run()
    })
  }

  async #run(): Promise<void> {
    this.#isRunning = true
    // The loop also visits the sources that are added, or added again, while it runs.
    for (const [source, queue] of this.#queues) {
      const heldUntil = await this.#acquire()
      await queue.shift()?.()
      Atomics.compareExchange(this.#lock, 0, heldUntil, 0n)
      this.#waiting--
      this.#queues.delete(source)
      if (queue.length > 0) this.#queues.set(source, queue)
      // Gives the other threads a chance to take the lock.
      if (this.#waiting > 0) await pause(2 * LOCK_POLL_MS)
    }
    this.#isRunning = false
  }

  async #acquire(): Promise<bigint> {
    for (; ; await pause(LOCK_POLL_MS)) {
      const now = process.hrtime.bigint()
      const held = Atomics.load(this.#lock, 0)
      const until = now + LOCK_TIMEOUT_NS
      if (held < now && Atomics.compareExchange(this.#lock, 0, held, until) === held) return until
    }
  }
}

const derive = (password: string, salt: Bytes): Promise<Bytes> =>
  new Promise((resolve, reject) => {
    scrypt(password, salt, HASH_BYTES, SCRYPT, (error, hash) => {
      if (error) reject(error)
      else resolve(new Uint8Array(hash))
    })
  })
