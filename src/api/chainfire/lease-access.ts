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
import type { PairSink } from '../../actors/chainfire/group/answers.ts'
import { must } from '../../base/assert.ts'
import { subjectOf } from '../../core/access/subject.ts'
import type { Scope } from '../../core/access/types.ts'
import type {
  CommandResult,
  LeaseGuard,
  PutRequest,
  RequestOp,
  TxnRequest,
} from '../../core/chainfire/kv/types.ts'
import { countSteps } from '../../core/iam/step-limit.ts'
import type { InterceptedCall, Rejection } from '../../rpc/grpc/interceptor.ts'
import type { Call } from '../../rpc/grpc/service.ts'
import { Code, Status } from '../../rpc/grpc/status.ts'
import { type Authorizer, type Caller, callerOf, type Gate } from '../access/gate.ts'
import type { RequiredAccess } from '../access/rule.ts'
import type {
  Chainfire,
  LeaseTimeToLive,
  ListedLease,
  Outcome,
  Reserve,
} from '../group/chainfire.ts'
import { statusOf } from '../group/errors.ts'
import { LeaseKeys, leaseChanged, leasesIn, MAX_ATTEMPTS } from './lease-keys.ts'
import { type LeaseVerb, onLease } from './rules.ts'

type Result<T> = Promise<Outcome<T> | Status>

/** A keep-alive stream cannot reserve memory, and reads no lists. */
export type LeaseCall = InterceptedCall & Pick<Call, 'clock'> & Partial<Pick<Call, 'reserve'>>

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
  const open: LeaseAccess = {
    grant: (id, ttl) => chainfire.write({ op: 'lease-grant', id, ttl }),
    revoke: (id) => chainfire.write({ op: 'lease-revoke', id, term: 0, grantIndex: 0 }),
    keepAlive: (id) => chainfire.keepAlive(id),
    timeToLive: (id, keys) => chainfire.timeToLive(id, keys, reserveFor(call)),
    list: () => chainfire.leases(reserveFor(call)),
    put: (request) => chainfire.write({ op: 'put', request }),
    txn: (request, sink) => chainfire.write({ op: 'txn', request }, sink),
  }
  const { etcdAuthorizer } = gate
  return etcdAuthorizer ? checkingKeys(open, new LeaseKeys(chainfire, etcdAuthorizer, call)) : open
}

/** With etcd's users a lease has no owner, but using it needs the permission for all its keys. */
function checkingKeys(open: LeaseAccess, keys: LeaseKeys): LeaseAccess {
  async function checkAttach(op: RequestOp): Promise<Status | undefined> {
    for (const id of new Set(leasesIn(op))) {
      if (keys.mayDeleteAll) break
      const found = await open.timeToLive(id, true)
      if (found instanceof Status) return found
      if (!found.ok) return statusOf(found)
      const writable = await keys.allowedRanges('write', found.value.keys)
      if (writable instanceof Status) return writable
    }
    return undefined
  }
  return {
    ...open,
    revoke: (id) => keys.revoke(id, (withKeys) => open.timeToLive(id, withKeys)),
    async timeToLive(id, withKeys) {
      const found = await open.timeToLive(id, withKeys)
      if (found instanceof Status || !found.ok) return found
      const readable = await keys.allowedRanges('read', found.value.keys)
      return readable instanceof Status ? readable : found
    },
    put: async (request) => (await checkAttach({ op: 'put', request })) ?? open.put(request),
    txn: async (request, sink) =>
      (await checkAttach({ op: 'txn', request })) ?? open.txn(request, sink),
  }
}

/** Bounds the size of a lease record. */
const MAX_OWNER_SCOPES = 16
/**
 * A call that checks many leases lets other calls run after this many steps (see `step-limit.ts`).
 */
const STEPS_PER_TURN = 200_000
/** The steps that the check of one lease takes besides its patterns and conditions. */
const STEPS_PER_CHECK = 200

/**
 * Formats an owner as `acme/bank acme/shop|HASH`: the scopes, then the creator. Without scopes the
 * system owns the lease. That includes a lease with too many scopes, since a subset could consist
 * only of another tenant's.
 */
export function ownerOf(scopes: readonly Scope[], creator: string): string {
  const names = (scopes.length > MAX_OWNER_SCOPES ? [] : scopes).map(({ org, project }) =>
    [org, project].filter(Boolean).join('/'),
  )
  return `${names.sort().join(' ')}|${creator}`
}

/** A subject can be long and contain any character, so a lease stores 132 bits of its hash. */
export const creatorOf = ({ principal }: Pick<Caller, 'principal'>): string =>
  hash('sha256', subjectOf(principal), 'base64url').slice(0, 22)

class OwnedLeases implements LeaseAccess {
  readonly #chainfire: Chainfire
  readonly #authorizer: Authorizer
  readonly #call: LeaseCall
  readonly #keys: LeaseKeys
  #creatorHash: string | undefined
  /** The steps of the policy that this call has used since it last let other calls run. */
  #stepsInTurn = 0

  constructor(chainfire: Chainfire, authorizer: Authorizer, call: LeaseCall) {
    this.#chainfire = chainfire
    this.#authorizer = authorizer
    this.#call = call
    this.#keys = new LeaseKeys(chainfire, authorizer, call)
  }

  async grant(id: bigint, ttl: number): Result<CommandResult> {
    const owner = this.#callerOwner('grant', id)
    if (owner instanceof Status) return owner
    return this.#chainfire.write({ op: 'lease-grant', id, ttl, owner })
  }

  revoke(id: bigint): Result<CommandResult> {
    return this.#keys.revoke(id, (withKeys) => this.#lookUp('revoke', id, withKeys))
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
    const readable = await this.#keys.allowedRanges('read', found.value.keys)
    return readable instanceof Status ? readable : found
  }

  async list(): Result<readonly ListedLease[]> {
    const all = await this.#chainfire.leases(reserveFor(this.#call))
    if (!all.ok) return all
    const value: ListedLease[] = []
    for (const lease of all.value) {
      const required = this.#permissionsFor('read', lease.id, lease.owner)
      if (this.#counted(() => required.every((each) => this.#allows(each)))) value.push(lease)
      if (this.#stepsInTurn > STEPS_PER_TURN) await this.#endTurn()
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
      if (this.#stepsInTurn > STEPS_PER_TURN) await this.#endTurn()
      const owner = this.#counted(() => this.#callerOwner('grant', id))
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

  #counted<T>(check: () => T): T {
    const [result, steps] = countSteps(check)
    this.#stepsInTurn += STEPS_PER_CHECK + steps
    return result
  }

  #endTurn(): Promise<void> {
    this.#stepsInTurn = 0
    return this.#call.clock.nextTurn()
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
    // A lease can have very many keys, and another tenant must not be able to make the node read
    // them. The owner is checked again afterwards, because it can change in between.
    if (keys) {
      const allowed = await this.#lookUp(verb, id, false)
      if (allowed instanceof Status || !allowed.ok || allowed.value.ttl < 0) return allowed
    }
    const found = await this.#chainfire.timeToLive(id, keys, reserveFor(this.#call))
    if (!found.ok || found.value.ttl < 0) return found
    return this.#require(this.#permissionsFor(verb, id, found.value.owner)) ?? found
  }

  #allows(required: RequiredAccess): boolean {
    return this.#authorizer.allows(this.#call, required)
  }

  #require(required: readonly RequiredAccess[]): Rejection {
    return this.#authorizer.require(this.#call, required)
  }
}
