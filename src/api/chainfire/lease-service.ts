/** `etcdserverpb.Lease`: grant, revoke, keep-alive, time-to-live and list. */

import { setTimeout as sleep } from 'node:timers/promises'
import type { Random } from '../../base/ports/random.ts'
import { type Method, type StreamingHandler, service } from '../../rpc/grpc/service.ts'
import { Status } from '../../rpc/grpc/status.ts'
import {
  LeaseDefinition,
  type LeaseKeepAliveRequest,
  type LeaseKeepAliveResponse,
} from '../../rpc/proto/etcdserverpb/lease.ts'
import { checkSize } from './checks.ts'
import { REFUSALS, statusOf } from './errors.ts'
import { headerOf } from './header.ts'
import { toNumber } from './kv-requests.ts'
import { resultOf } from './kv-service.ts'
import { leaseAccess } from './lease-access.ts'
import type { ServiceParts } from './services.ts'

const MAX_TTL_SECONDS = 9_000_000_000n
/** Per stream. */
const KEEP_ALIVES = 256
/** A keep-alive waits 3 s for an election: an error would end the stream, and all renewals on it. */
const LEADER_RETRIES = 30
const LEADER_RETRY_MS = 100

export function leaseService(parts: ServiceParts): readonly Method[] {
  const { membership, random, limits, leaders } = parts

  return service(LeaseDefinition, {
    async leaseGrant(request, call) {
      if (request.TTL > MAX_TTL_SECONDS) return REFUSALS.leaseTtlTooLarge
      const tooLarge = checkSize(call, limits.maxRequestBytes)
      if (tooLarge) return tooLarge
      const id = request.ID === 0n ? drawLeaseId(random) : request.ID
      const ttl = Math.max(toNumber(request.TTL), limits.minLeaseSeconds)
      const result = resultOf(await leaseAccess(parts, call).grant(id, ttl), 'lease-grant')
      if (result instanceof Status) return result
      const { value, header } = result
      const TTL = BigInt(value.ttl)
      return { header: headerOf(membership, header), ID: value.id, TTL, error: '' }
    },

    async leaseRevoke({ ID }, call) {
      const done = await leaseAccess(parts, call).revoke(ID)
      const result = resultOf(done, 'lease-revoke')
      if (result instanceof Status) return result
      return { header: headerOf(membership, result.header) }
    },

    leaseKeepAlive: leaders.guarding(keepAliveHandler(parts)),

    async leaseTimeToLive({ ID, keys }, call) {
      const outcome = await leaseAccess(parts, call).timeToLive(ID, keys)
      if (outcome instanceof Status) return outcome
      if (!outcome.ok) return statusOf(outcome)
      const left = outcome.value
      return {
        header: headerOf(membership, outcome.header),
        ID,
        TTL: BigInt(left.ttl),
        grantedTTL: BigInt(left.grantedTtl),
        keys: left.keys,
      }
    },

    async leaseLeases(_, call) {
      const outcome = await leaseAccess(parts, call).list()
      if (outcome instanceof Status) return outcome
      if (!outcome.ok) return statusOf(outcome)
      const leases = outcome.value.map(({ id }) => ({ ID: id }))
      return { header: headerOf(membership, outcome.header), leases }
    },
  })
}

/** Renews leases concurrently and responds in request order. */
function keepAliveHandler(
  parts: ServiceParts,
): StreamingHandler<LeaseKeepAliveRequest, LeaseKeepAliveResponse> {
  const { membership } = parts
  return (call) => {
    const leases = leaseAccess(parts, call)
    let answered: Promise<void> = Promise.resolve()
    let underWay = 0
    let closed = false
    let gone = false
    const renew = async (id: bigint) => {
      for (let retry = 0; ; retry++) {
        const outcome = await leases.keepAlive(id)
        const reason = 'unavailable' in outcome && outcome.unavailable
        const isElecting = reason === 'no-leader' || reason === 'leader-changed'
        if (!isElecting || gone || retry === LEADER_RETRIES) return outcome
        await sleep(LEADER_RETRY_MS, undefined, { ref: false })
      }
    }
    const answer = async ({ ID }: LeaseKeepAliveRequest, earlier: Promise<void>): Promise<void> => {
      const outcome = await renew(ID)
      await earlier
      underWay--
      call.hold(underWay >= KEEP_ALIVES)
      if (outcome instanceof Status || !outcome.ok) {
        call.finish(outcome instanceof Status ? outcome : statusOf(outcome))
        return
      }
      const TTL = BigInt(outcome.value.ttl)
      call.send({ header: headerOf(membership, outcome.header), ID, TTL })
      if (closed && underWay === 0) call.finish()
    }
    return {
      message(request) {
        underWay++
        if (underWay >= KEEP_ALIVES) call.hold(true)
        answered = answer(request, answered)
      },
      halfClosed() {
        closed = true
        if (underWay === 0) call.finish()
      },
      drained() {},
      gone() {
        gone = true
      },
    }
  }
}

/** Returns a positive 63-bit integer. */
function drawLeaseId(random: Random): bigint {
  const high = BigInt(random.below(0x8000_0000))
  const low = BigInt(random.below(0x1_0000_0000))
  const id = (high << 32n) | low
  return id === 0n ? 1n : id
}
