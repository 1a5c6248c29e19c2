/** The Chainfire lease API. TTLs are in seconds. */

import { type ServiceError, status } from '@grpc/grpc-js'
import { LeaseDefinition, type LeaseKeepAliveResponse } from '../../rpc/proto/etcdserverpb/lease.ts'
import type { CallOptions, Endpoints } from '../endpoints.ts'
import { CallFailed, failureOf } from '../failure.ts'

const SERVICE = LeaseDefinition.fullName
const METHODS = LeaseDefinition.methods
/** The statuses after which the next request uses another endpoint. */
const FAILOVER_CODES = new Set<number>([status.UNAVAILABLE, status.DEADLINE_EXCEEDED])

export interface LeaseTimeToLive {
  /** -1 if the lease does not exist. */
  readonly ttl: number
  readonly grantedTtl: number
  readonly keys: readonly Uint8Array[]
}

export class Lease {
  readonly #endpoints: Endpoints

  constructor(endpoints: Endpoints) {
    this.#endpoints = endpoints
  }

  /** Without an id, the cluster chooses one. It may raise a short TTL. */
  async grant(
    ttl: number,
    options: CallOptions & { readonly id?: bigint } = {},
  ): Promise<{ readonly id: bigint; readonly ttl: number }> {
    const request = { TTL: BigInt(ttl), ID: options.id ?? 0n }
    const { response } = await this.#endpoints.write(SERVICE, METHODS.leaseGrant, request, options)
    return { id: response.ID, ttl: Number(response.TTL) }
  }

  async revoke(id: bigint, options: CallOptions = {}): Promise<void> {
    await this.#endpoints.write(SERVICE, METHODS.leaseRevoke, { ID: id }, options)
  }

  /** Renews the lease once. Returns the new TTL, or 0 if the lease has expired. */
  keepAlive(id: bigint, options: CallOptions = {}): Promise<number> {
    const { endpoint } = this.#endpoints.current()
    const deadline = Date.now() + (options.timeoutMs ?? 5_000)
    const call = this.#endpoints.duplex(SERVICE, METHODS.leaseKeepAlive, deadline)
    return new Promise((resolve, reject) => {
      call.on('data', (response: LeaseKeepAliveResponse) => {
        resolve(Number(response.TTL))
        call.cancel()
      })
      call.on('error', (error: ServiceError) => {
        if (FAILOVER_CODES.has(error.code)) this.#endpoints.rotate()
        reject(failureOf(endpoint, error))
      })
      call.on('end', () => {
        reject(
          new CallFailed(
            endpoint,
            status.UNKNOWN,
            'the stream ended without a response',
            'unknown',
          ),
        )
      })
      call.write({ ID: id })
    })
  }

  async timeToLive(
    id: bigint,
    options: CallOptions & { readonly keys?: boolean } = {},
  ): Promise<LeaseTimeToLive> {
    const request = { ID: id, keys: options.keys ?? false }
    const response = await this.#endpoints.read(SERVICE, METHODS.leaseTimeToLive, request, options)
    return {
      ttl: Number(response.TTL),
      grantedTtl: Number(response.grantedTTL),
      keys: response.keys,
    }
  }

  async list(options: CallOptions = {}): Promise<readonly bigint[]> {
    const response = await this.#endpoints.read(SERVICE, METHODS.leaseLeases, {}, options)
    return response.leases.map(({ ID }) => ID)
  }
}
