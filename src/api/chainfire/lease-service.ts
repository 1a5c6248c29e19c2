/** `etcdserverpb.Lease`: grant, revoke, keep-alive, time-to-live and list. */

import { setImmediate, setTimeout as sleep } from 'node:timers/promises'
import type { Bytes } from '../../base/bytes.ts'
import type { Random } from '../../base/ports.ts'
import {
  encodeFields,
  type Method,
  PartlyEncoded,
  type StreamingHandler,
  service,
} from '../../rpc/grpc/service.ts'
import { Status } from '../../rpc/grpc/status.ts'
import {
  LeaseDefinition,
  type LeaseKeepAliveRequest,
  type LeaseKeepAliveResponse,
  LeaseLeasesResponse,
} from '../../rpc/proto/etcdserverpb/lease.ts'
import { toNumber } from '../limits.ts'
import type { EtcdServiceDeps } from './deps.ts'
import { encodeRepeated } from './encoded-pairs.ts'
import { ETCD_ERRORS, statusOf } from './errors.ts'
import { checkSize, resultOf } from './kv-service.ts'
import { leaseAccess } from './lease-access.ts'
import { headerOf } from './membership.ts'

const MAX_TTL_SECONDS = 9_000_000_000n
/** The number of `LeaseTimeToLiveResponse.keys`. */
const KEYS_FIELD = 5
/** Per stream. */
const MAX_KEEP_ALIVES_IN_FLIGHT = 256
/** A keep-alive waits 3 s for an election: an error would end the stream, and all renewals on it. */
const LEADER_RETRIES = 30
const LEADER_RETRY_MS = 100
/** A longer list is encoded in several turns of the event loop. */
const LEASES_PER_TURN = 4000

export function leaseService(deps: EtcdServiceDeps): readonly Method[] {
  const { membership, random, limits, leaders } = deps

  return service(LeaseDefinition, {
    async leaseGrant(request, call) {
      if (request.TTL > MAX_TTL_SECONDS) return ETCD_ERRORS.leaseTtlTooLarge
      const tooLarge = checkSize(call, limits.maxRequestBytes)
      if (tooLarge) return tooLarge
      const id = request.ID === 0n ? randomLeaseId(random) : request.ID
      const ttl = Math.max(toNumber(request.TTL), limits.minLeaseSeconds)
      const result = resultOf(await leaseAccess(deps, call).grant(id, ttl), 'lease-grant')
      if (result instanceof Status) return result
      const { value, header } = result
      const TTL = BigInt(value.ttl)
      return { header: headerOf(membership, header), ID: value.id, TTL, error: '' }
    },

    async leaseRevoke({ ID }, call) {
      const outcome = await leaseAccess(deps, call).revoke(ID)
      const result = resultOf(outcome, 'lease-revoke')
      if (result instanceof Status) return result
      return { header: headerOf(membership, result.header) }
    },

    leaseKeepAlive: leaders.wrap(keepAliveHandler(deps)),

    async leaseTimeToLive({ ID, keys }, call) {
      const outcome = await leaseAccess(deps, call).timeToLive(ID, keys)
      if (outcome instanceof Status) return outcome
      if (!outcome.ok) return statusOf(outcome)
      const lease = outcome.value
      return new PartlyEncoded(await encodeRepeated(KEYS_FIELD, lease.keys), {
        header: headerOf(membership, outcome.header),
        ID,
        TTL: BigInt(lease.ttl),
        grantedTTL: BigInt(lease.grantedTtl),
        keys: [],
      })
    },

    async leaseLeases(_, call) {
      const outcome = await leaseAccess(deps, call).list()
      if (outcome instanceof Status) return outcome
      if (!outcome.ok) return statusOf(outcome)
      const pages: Bytes[] = []
      for (let from = 0; from < outcome.value.length; from += LEASES_PER_TURN) {
        if (from > 0) await setImmediate()
        const leases = outcome.value
          .slice(from, from + LEASES_PER_TURN)
          .map(({ id }) => ({ ID: id }))
        pages.push(encodeFields(LeaseLeasesResponse, { header: undefined, leases }))
      }
      return new PartlyEncoded(pages, { header: headerOf(membership, outcome.header), leases: [] })
    },
  })
}

/** Renews leases concurrently and responds in request order. */
function keepAliveHandler(
  deps: EtcdServiceDeps,
): StreamingHandler<LeaseKeepAliveRequest, LeaseKeepAliveResponse> {
  const { membership } = deps
  return (call) => {
    const leases = leaseAccess(deps, call)
    let lastResponse: Promise<void> = Promise.resolve()
    let inFlight = 0
    let closed = false
    let aborted = false
    const renew = async (id: bigint) => {
      for (let retry = 0; ; retry++) {
        const outcome = await leases.keepAlive(id)
        const reason = 'unavailable' in outcome && outcome.unavailable
        const isElecting = reason === 'no-leader' || reason === 'leader-changed'
        if (!isElecting || aborted || retry === LEADER_RETRIES) return outcome
        await sleep(LEADER_RETRY_MS, undefined, { ref: false })
      }
    }
    const respond = async (
      { ID }: LeaseKeepAliveRequest,
      earlier: Promise<void>,
    ): Promise<void> => {
      const outcome = await renew(ID)
      await earlier
      inFlight--
      call.hold(inFlight >= MAX_KEEP_ALIVES_IN_FLIGHT)
      if (outcome instanceof Status || !outcome.ok) {
        call.finish(outcome instanceof Status ? outcome : statusOf(outcome))
        return
      }
      const TTL = BigInt(outcome.value.ttl)
      call.send({ header: headerOf(membership, outcome.header), ID, TTL })
      if (closed && inFlight === 0) call.finish()
    }
    return {
      message(request) {
        inFlight++
        if (inFlight >= MAX_KEEP_ALIVES_IN_FLIGHT) call.hold(true)
        lastResponse = respond(request, lastResponse)
      },
      halfClosed() {
        closed = true
        if (inFlight === 0) call.finish()
      },
      drained() {},
      aborted() {
        aborted = true
      },
    }
  }
}

/** Returns a positive 63-bit integer. */
export function randomLeaseId(random: Random): bigint {
  const high = BigInt(random.below(0x8000_0000))
  const low = BigInt(random.below(0x1_0000_0000))
  const id = (high << 32n) | low
  return id === 0n ? 1n : id
}
