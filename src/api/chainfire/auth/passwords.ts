/**
 * Hashes and verifies the passwords of one thread's callers. Failures are limited per source network,
 * and never per user alone, so that an attacker elsewhere cannot lock a user out.
 */

import { createHmac, timingSafeEqual } from 'node:crypto'
import type { Bytes } from '../../../base/bytes.ts'
import type { Clock, RandomBytes } from '../../../base/ports.ts'
import { MAX_NAME_LENGTH, type PasswordHash } from '../../../core/chainfire/auth/state.ts'
import {
  ACCOUNT_LIMIT,
  ADDRESS_LIMIT,
  networkOf,
  RateLimiter,
} from '../../../core/iam/rate-limiter.ts'
import type { Rejection } from '../../../rpc/grpc/interceptor.ts'
import type { Status } from '../../../rpc/grpc/status.ts'
import { ETCD_ERRORS } from '../errors.ts'
import { LONG_PASSWORD, MAX_PASSWORD_LENGTH } from './errors.ts'
import type { PasswordHasher } from './hasher.ts'

const SALT_BYTES = 16
const MAX_REMEMBERED = 4096

export interface Login {
  readonly address: string
  readonly name: string
  readonly password: string
}

export class Passwords {
  readonly #hasher: Pick<PasswordHasher, 'hash'>
  readonly #clock: Clock
  readonly #randomBytes: RandomBytes
  /** Random. It keys the fingerprints, and is the salt for users without a password. */
  readonly #secret: Bytes
  /** By fingerprint: the verifications that are running, or have succeeded. Oldest first. */
  readonly #verified = new Map<string, Promise<boolean>>()
  readonly #networks = new RateLimiter()
  /** Separate, so that failures with invented names cannot evict the entries of real users. */
  readonly #users = new RateLimiter()
  readonly #unknownUsers = new RateLimiter()

  constructor(hasher: Pick<PasswordHasher, 'hash'>, clock: Clock, randomBytes: RandomBytes) {
    this.#hasher = hasher
    this.#clock = clock
    this.#randomBytes = randomBytes
    this.#secret = randomBytes(32)
  }

  async hash(address: string, password: string): Promise<PasswordHash | Status> {
    if (password.length > MAX_PASSWORD_LENGTH) return LONG_PASSWORD
    const salt = this.#randomBytes(SALT_BYTES)
    const hash = await this.#hasher.hash(networkOf(address), password, salt)
    return hash === undefined ? ETCD_ERRORS.tooManyRequests : { salt, hash }
  }

  /** Without `stored`, it fails in the same way and time as for a wrong password. */
  async verify(login: Login, stored: PasswordHash | undefined): Promise<Rejection> {
    if (login.password.length > MAX_PASSWORD_LENGTH || login.name.length > MAX_NAME_LENGTH)
      return ETCD_ERRORS.authFailed
    const network = networkOf(login.address)
    const account = `${network} ${login.name}`
    const accounts = stored === undefined ? this.#unknownUsers : this.#users
    const nowMs = this.#clock.monotonicMs()
    if (accounts.isExhausted(account, ACCOUNT_LIMIT, nowMs)) return ETCD_ERRORS.tooManyRequests
    const salt = stored?.salt ?? this.#secret
    const fingerprint = this.#fingerprintOf(login, salt)
    // A password that was right before needs no hash, so a flood of attempts does not delay it.
    const known = this.#verified.get(fingerprint)
    if (known !== undefined) return (await known) ? undefined : ETCD_ERRORS.authFailed
    // An attempt counts until it has succeeded, or concurrent guesses would exceed the limits. It
    // also counts if it is not hashed, because it was compared with the fingerprints.
    accounts.add(account, ACCOUNT_LIMIT, nowMs)
    if (this.#networks.isExhausted(network, ADDRESS_LIMIT, nowMs))
      return ETCD_ERRORS.tooManyRequests
    const verified = this.#hasher
      .hash(network, login.password, salt)
      ?.then((hash) => stored !== undefined && timingSafeEqual(hash, stored.hash))
    if (verified === undefined) return ETCD_ERRORS.tooManyRequests
    this.#networks.add(network, ADDRESS_LIMIT, nowMs)
    this.#remember(fingerprint, verified)
    if (!(await verified)) return ETCD_ERRORS.authFailed
    accounts.refund(account, ACCOUNT_LIMIT)
    this.#networks.refund(network, ADDRESS_LIMIT)
    return undefined
  }

  #fingerprintOf({ name, password }: Login, salt: Bytes): string {
    return createHmac('sha256', this.#secret)
      .update(salt)
      .update(JSON.stringify([name, password]))
      .digest('base64')
  }

  #remember(fingerprint: string, verified: Promise<boolean>): void {
    const forget = (): boolean => this.#verified.delete(fingerprint)
    this.#verified.set(fingerprint, verified)
    verified.then((matches) => matches || forget(), forget)
    const [oldest] = this.#verified.keys()
    if (this.#verified.size > MAX_REMEMBERED) this.#verified.delete(oldest as string)
  }
}
