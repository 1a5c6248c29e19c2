/**
 * Lease operations on behalf of one call. With `access: iam` a lease is owned by the scopes in
 * which its creator was allowed to grant it, and using it requires the permission in each of them
 * (docs/internals/security.md). Its creator needs the permission in only one scope, because any
 * tenant can bind the creator, become an owner, and then remove that binding.
 *
 * The owner is replicated state and can change between the check and the operation, because an ID
 * can be granted again. So every operation names the owner that it was authorized for, and
 * Chainfire compares it atomically. The first attempt assumes that the caller created the lease,
 * which saves a lookup in the common case.
 */

import { hash } from 'node:crypto'
import { setImmediate } from 'node:timers/promises'
import type { PairSink } from '../../actors/chainfire/group/answers.ts'
import { must } from '../../base/assert.ts'
import { type Bytes, EMPTY, keyText, prefixEnd } from '../../base/bytes.ts'
import type {
  CommandResult,
  LeaseGuard,
  PutRequest,
  RequestOp,
  TxnRequest,
} from '../../core/chainfire/kv/types.ts'
import { spanContains, spanOf } from '../../core/chainfire/mvcc/keys.ts'
import { subjectOf } from '../../core/iam/token/claims.ts'
import type { Scope } from '../../core/iam/types.ts'
import type { InterceptedCall, Rejection } from '../../rpc/grpc/interceptor.ts'
import type { Call } from '../../rpc/grpc/service.ts'
import { Code, Status } from '../../rpc/grpc/status.ts'
import type {
  Chainfire,
  LeaseTimeToLive,
  ListedLease,
  Outcome,
  Reserve,
} from '../chainfire/router/chainfire.ts'
import { type Authorizer, type Caller, callerOf, type Gate } from '../gate/gate.ts'
import { ALL_KEYS, type Keys, type LeaseVerb, onKeys, onLease } from '../gate/rules/chainfire.ts'
import type { RequiredAccess } from '../gate/rules/rule.ts'
import { statusOf } from './errors.ts'

type Result<T> = Promise<Outcome<T> | Status>

/** A keep-alive stream cannot reserve memory, and reads no lists. */
type LeaseCall = InterceptedCall & Partial<Pick<Call, 'reserve'>>

const reserveFor = (call: LeaseCall): Reserve | undefined => call.reserve?.bind(call)

export interface LeaseAccess {
  grant(id: bigint, ttl: number): Result<CommandResult>
  revoke(id: bigint): Result<CommandResult>
  keepAlive(id: bigint): Result<{ readonly ttl: number }>
  timeToLive(id: bigint, keys: boolean): Result<LeaseTimeToLive>
  list(): Result<readonly ListedLease[]>
  /** A put or a transaction, which may attach keys to leases. */
  put(request: PutRequest): Result<CommandResult>
  txn(request: TxnRequest, sink?: PairSink): Result<CommandResult>
}

export function leaseAccess(
  { chainfire, gate }: { readonly chainfire: Chainfire; readonly gate: Gate },
  call: LeaseCall,
): LeaseAccess {
  if (gate.authorizer !== undefined) return new OwnedLeases(chainfire, gate.authorizer, call)
  return {
    grant: (id, ttl) => chainfire.write({ op: 'lease-grant', id, ttl }),
    revoke: (id) => chainfire.write({ op: 'lease-revoke', id, term: 0, grantIndex: 0 }),
    keepAlive: (id) => chainfire.keepAlive(id),
    timeToLive: (id, keys) => chainfire.timeToLive(id, keys, reserveFor(call)),
    list: () => chainfire.leases(reserveFor(call)),
    put: (request) => chainfire.write({ op: 'put', request }),
    txn: (request, sink) => chainfire.write({ op: 'txn', request }, sink),
  }
}

/** Bounds the size of a lease record. */
const MAX_OWNER_SCOPES = 16
const MAX_ATTEMPTS = 4
/** The number of authorization checks after which a loop yields to the event loop. */
const CHECKS_PER_TURN = 1000

/**
 * Formats an owner as `acme/bank acme/shop|HASH`: the scopes, then the creator. Without scopes the
 * system owns the lease. That includes a lease with too many scopes, since a subset could consist
 * only of another tenant's.
 */
function ownerOf(scopes: readonly Scope[], creator: string): string {
  const names = (scopes.length > MAX_OWNER_SCOPES ? [] : scopes).map(({ org, project }) =>
    [org, project].filter(Boolean).join('/'),
  )
  return `${names.sort().join(' ')}|${creator}`
}

/** A subject can be long and contain any character, so a lease stores 132 bits of its hash. */
const creatorOf = (caller: Caller): string =>
  hash('sha256', subjectOf(caller.principal), 'base64url').slice(0, 22)

class OwnedLeases implements LeaseAccess {
  readonly #chainfire: Chainfire
  readonly #authorizer: Authorizer
  readonly #call: LeaseCall
  #creatorHash: string | undefined

  constructor(chainfire: Chainfire, authorizer: Authorizer, call: LeaseCall) {
    this.#chainfire = chainfire
    this.#authorizer = authorizer
    this.#call = call
  }

  async grant(id: bigint, ttl: number): Result<CommandResult> {
    const owner = this.#callerOwner('grant', id)
    if (owner instanceof Status) return owner
    return this.#chainfire.write({ op: 'lease-grant', id, ttl, owner })
  }

  async revoke(id: bigint): Result<CommandResult> {
    for (let attempt = 1; ; attempt++) {
      const deletesAll = this.#allows(onKeys('delete', ALL_KEYS))
      const found = await this.#lookUp('revoke', id, !deletesAll)
      if (found instanceof Status || !found.ok) return found
      const { ttl, owner, keys } = found.value
      if (ttl < 0) return statusOf({ error: 'lease-not-found' })
      const deletable = deletesAll ? [rangeOf(EMPTY)] : await this.#allowedRanges('delete', keys)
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
   * Another owner's lease is reported as missing: an error would end the stream, which also renews
   * the caller's other leases.
   */
  async keepAlive(id: bigint): Result<{ readonly ttl: number }> {
    const own = this.#callerOwner('keep-alive', id)
    if (own instanceof Status) return own
    const first = await this.#chainfire.keepAlive(id, own)
    if (!first.ok || first.value.ttl > 0) return first
    const found = await this.#lookUp('keep-alive', id, false)
    if (found instanceof Status) return found.code === Code.PERMISSION_DENIED ? first : found
    if (!found.ok) return found
    return found.value.ttl < 0 ? first : this.#chainfire.keepAlive(id, found.value.owner)
  }

  async timeToLive(id: bigint, keys: boolean): Result<LeaseTimeToLive> {
    const found = await this.#lookUp('read', id, keys)
    if (found instanceof Status || !found.ok) return found
    const readable = await this.#allowedRanges('read', found.value.keys)
    return readable instanceof Status ? readable : found
  }

  async list(): Result<readonly ListedLease[]> {
    const all = await this.#chainfire.leases(reserveFor(this.#call))
    if (!all.ok) return all
    const value: ListedLease[] = []
    for (const [i, lease] of all.value.entries()) {
      if (i % CHECKS_PER_TURN === CHECKS_PER_TURN - 1) await setImmediate()
      if (
        this.#permissionsFor('read', lease.id, lease.owner).every((permission) =>
          this.#allows(permission),
        )
      )
        value.push(lease)
    }
    return { ...all, value }
  }

  /** Only transactions carry guards, so that the encoding of a plain put stays minimal. */
  async put(request: PutRequest): Result<CommandResult> {
    const outcome = await this.txn({ compare: [], success: [{ op: 'put', request }], failure: [] })
    if (outcome instanceof Status || !outcome.ok || outcome.value.op !== 'txn') return outcome
    const [put] = outcome.value.response.responses
    return put?.op === 'put'
      ? { ...outcome, value: { op: 'put', response: put.response } }
      : outcome
  }

  async txn(request: TxnRequest, sink?: PairSink): Result<CommandResult> {
    const guards: LeaseGuard[] = []
    for (const id of new Set(leasesIn({ op: 'txn', request }))) {
      const owner = this.#callerOwner('grant', id)
      if (owner instanceof Status) return owner
      guards.push({ id, owner })
    }
    for (let attempt = 1; ; attempt++) {
      const outcome = await this.#chainfire.write({ op: 'txn', request, guards }, sink)
      if (!leaseChanged(outcome) || attempt === MAX_ATTEMPTS) return outcome
      for (const [i, { id }] of guards.entries()) {
        const found = await this.#lookUp('grant', id, false)
        if (found instanceof Status || !found.ok) return found
        if (found.value.ttl >= 0) guards[i] = { id, owner: found.value.owner }
      }
    }
  }

  /** Returns the owner formed from the scopes in which the caller is allowed `verb`. */
  #callerOwner(verb: LeaseVerb, id: bigint): string | Status {
    const required = onLease(verb, id)
    const scopes = this.#authorizer.scopesOf(this.#call, required)
    return (
      (scopes.length === 0 ? this.#require([required]) : undefined) ??
      ownerOf(scopes, this.#creator)
    )
  }

  #permissionsFor(verb: LeaseVerb, id: bigint, owner: string): readonly RequiredAccess[] {
    const [scopes = '', creator] = owner.split('|')
    if (creator === this.#creator) return [{ ...onLease(verb, id), inAnyScope: true }]
    return scopes.split(' ').map((scope) => {
      const [org, project] = scope.split('/')
      return onLease(verb, id, { ...(org && { org }), ...(project && { project }) })
    })
  }

  /** Computed on first use: most transactions name no lease. */
  get #creator(): string {
    this.#creatorHash ??= creatorOf(must(callerOf(this.#call), 'an admitted call has a caller'))
    return this.#creatorHash
  }

  /** Reads the lease at the leader and, if it exists, authorizes `verb` against its owner. */
  async #lookUp(verb: LeaseVerb, id: bigint, keys: boolean): Result<LeaseTimeToLive> {
    const found = await this.#chainfire.timeToLive(id, keys, reserveFor(this.#call))
    if (!found.ok || found.value.ttl < 0) return found
    return this.#require(this.#permissionsFor(verb, id, found.value.owner)) ?? found
  }

  /**
   * Returns key ranges that cover the sorted `keys` and in which `verb` is allowed. They are as
   * wide as possible, so that a key attached concurrently rarely forces a revoke to be retried.
   */
  async #allowedRanges(verb: string, keys: readonly Bytes[]): Promise<readonly Keys[] | Status> {
    const ranges: Keys[] = []
    for (const [i, key] of keys.entries()) {
      if (i % CHECKS_PER_TURN === CHECKS_PER_TURN - 1) await setImmediate()
      const last = ranges.at(-1)
      if (last && spanContains(spanOf(last.key, last.rangeEnd), keyText(key))) continue
      const range = this.#widestRange(verb, key)
      const denied = this.#require([onKeys(verb, range)])
      if (denied) return denied
      ranges.push(range)
    }
    return ranges
  }

  /** The range of the shortest prefix of `key` in which `verb` is allowed, or else the key alone. */
  #widestRange(verb: string, key: Bytes): Keys {
    let widest: Keys = { key, rangeEnd: EMPTY }
    for (let low = 0, high = key.length; low <= high; ) {
      const length = (low + high) >>> 1
      const range = rangeOf(key.subarray(0, length))
      if (this.#allows(onKeys(verb, range))) [widest, high] = [range, length - 1]
      else low = length + 1
    }
    return widest
  }

  #allows(required: RequiredAccess): boolean {
    return this.#authorizer.allows(this.#call, required)
  }

  #require(required: readonly RequiredAccess[]): Rejection {
    return this.#authorizer.require(this.#call, required)
  }
}

const rangeOf = (prefix: Bytes): Keys =>
  prefix.length === 0 ? ALL_KEYS : { key: prefix, rangeEnd: prefixEnd(prefix) ?? ALL_KEYS.rangeEnd }

const leaseChanged = (outcome: Outcome<CommandResult>): boolean =>
  'error' in outcome && outcome.error === 'lease-changed'

function leasesIn({ op, request }: RequestOp): readonly bigint[] {
  if (op === 'txn') return [...request.success, ...request.failure].flatMap(leasesIn)
  return op === 'put' && request.lease !== 0n ? [request.lease] : []
}
