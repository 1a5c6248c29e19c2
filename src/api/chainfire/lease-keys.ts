/** Authorizes a call for the keys that are attached to a lease. */

import { type Bytes, EMPTY, keyText, prefixEnd } from '../../base/bytes.ts'
import type { CommandResult, RequestOp } from '../../core/chainfire/kv/types.ts'
import { spanContains, spanOf } from '../../core/chainfire/mvcc/keys.ts'
import type { InterceptedCall, Rejection } from '../../rpc/grpc/interceptor.ts'
import type { Call } from '../../rpc/grpc/service.ts'
import { Status } from '../../rpc/grpc/status.ts'
import type { KeyAuthorizer } from '../access/gate.ts'
import type { RequiredAccess } from '../access/rule.ts'
import type { Chainfire, LeaseTimeToLive, Outcome } from '../group/chainfire.ts'
import { statusOf } from '../group/errors.ts'
import { ALL_KEYS, type Keys, onKeys } from './rules.ts'

/** For an operation whose lease changes between the check and the write. */
export const MAX_ATTEMPTS = 4
/** The number of authorization checks after which a loop yields to the event loop. */
const CHECKS_PER_TURN = 1000
/** The search for the widest range around a key takes about ten checks. */
const KEYS_PER_TURN = CHECKS_PER_TURN / 10

export class LeaseKeys {
  readonly #chainfire: Chainfire
  readonly #authorizer: KeyAuthorizer
  readonly #call: InterceptedCall & Pick<Call, 'clock'>

  constructor(
    chainfire: Chainfire,
    authorizer: KeyAuthorizer,
    call: InterceptedCall & Pick<Call, 'clock'>,
  ) {
    this.#chainfire = chainfire
    this.#authorizer = authorizer
    this.#call = call
  }

  get mayDeleteAll(): boolean {
    return this.#authorizer.allows(this.#call, onKeys('delete', ALL_KEYS))
  }

  /** Revokes the lease that `lookUp` returns, if the caller may delete all its keys. */
  async revoke(
    id: bigint,
    lookUp: (withKeys: boolean) => Promise<Outcome<LeaseTimeToLive> | Status>,
  ): Promise<Outcome<CommandResult> | Status> {
    for (let attempt = 1; ; attempt++) {
      const deletesAll = this.mayDeleteAll
      const found = await lookUp(!deletesAll)
      if (found instanceof Status || !found.ok) return found
      const { ttl, owner, keys } = found.value
      if (ttl < 0) return statusOf({ error: 'lease-not-found' })
      const deletable = deletesAll ? [ALL_KEYS] : await this.allowedRanges('delete', keys)
      if (deletable instanceof Status) return deletable
      const guard = { owner, deletable }
      const outcome = await this.#chainfire.write({
        op: 'lease-revoke',
        id,
        term: 0,
        grantIndex: 0,
        guard,
      })
      if (!leaseChanged(outcome) || attempt === MAX_ATTEMPTS) return outcome
    }
  }

  /**
   * Returns key ranges that cover the sorted `keys` and in which `verb` is allowed. They are as
   * wide as possible, so that a key attached concurrently rarely forces a revoke to be retried.
   */
  async allowedRanges(verb: string, keys: readonly Bytes[]): Promise<readonly Keys[] | Status> {
    const ranges: Keys[] = []
    for (const [i, key] of keys.entries()) {
      if (i % KEYS_PER_TURN === KEYS_PER_TURN - 1) await this.#call.clock.nextTurn()
      const last = ranges.at(-1)
      if (last && spanContains(spanOf(last.key, last.rangeEnd), keyText(key))) continue
      const range = this.#widestRange(verb, key)
      const denied = this.#denialOf(onKeys(verb, range))
      if (denied) return denied
      ranges.push(range)
    }
    return ranges
  }

  /**
   * Audits only a denial. The call already has a record for its lease, and one for each key could
   * fill the audit buffer, which would then reject the call in every attempt.
   */
  #denialOf(required: RequiredAccess): Rejection {
    if (this.#authorizer.allows(this.#call, required)) return undefined
    return this.#authorizer.require(this.#call, [required])
  }

  /**
   * The range of the shortest prefix of `key` in which `verb` is allowed, or else the key alone.
   */
  #widestRange(verb: string, key: Bytes): Keys {
    let widest: Keys = { key, rangeEnd: EMPTY }
    for (let low = 0, high = key.length; low <= high; ) {
      const length = (low + high) >>> 1
      const range = rangeOf(key.subarray(0, length))
      if (this.#authorizer.allows(this.#call, onKeys(verb, range)))
        [widest, high] = [range, length - 1]
      else low = length + 1
    }
    return widest
  }
}

const rangeOf = (prefix: Bytes): Keys =>
  prefix.length === 0 ? ALL_KEYS : { key: prefix, rangeEnd: prefixEnd(prefix) ?? ALL_KEYS.rangeEnd }

export const leaseChanged = (outcome: Outcome<CommandResult>): boolean =>
  'error' in outcome && outcome.error === 'lease-changed'

export function leasesIn({ op, request }: RequestOp): readonly bigint[] {
  if (op === 'txn') return [...request.success, ...request.failure].flatMap(leasesIn)
  return op === 'put' && request.lease !== 0n ? [request.lease] : []
}
