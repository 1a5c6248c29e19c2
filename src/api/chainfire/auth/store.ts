/**
 * Reads and changes etcd's users and roles, from any node. A change returns only when no thread can
 * still use an earlier state. See docs/internals/chainfire.md#etcds-users.
 */

import { groupActor } from '../../../actors/chainfire/group/protocol.ts'
import { MemberRotation, SYSTEM } from '../../../actors/chainfire/system/group.ts'
import type { NodeName } from '../../../base/ids.ts'
import { type AuthChange, applyAuthChange } from '../../../core/chainfire/auth/changes.ts'
import type { AuthState } from '../../../core/chainfire/auth/state.ts'
import { success } from '../../../core/iam/outcome.ts'
import type { Roster } from '../../../core/membership/roster.ts'
import type { Rejection } from '../../../rpc/grpc/interceptor.ts'
import { Status } from '../../../rpc/grpc/status.ts'
import { askAsync, type ExternalCaller } from '../../../runtime/index.ts'
import { RecordStore, type RecordStoreOptions } from '../../iam/state/record-store.ts'
import { ETCD_ERRORS } from '../errors.ts'
import { CONFIRMED_MS, DISABLED_MS } from './cache.ts'
import { AUTH_ERRORS, memberUnreachable, statusOfProblem } from './errors.ts'
import { decodeState, rowsOf, STATE_KEY } from './records.ts'

/** Allows for monotonic clocks that run at different rates. */
const CLOCK_MARGIN = 1.25
/** Per thread. They all conflict with each other. */
const MAX_CONCURRENT_COMMITS = 32
/** Shorter than the default timeout of etcdctl, so that it shows which member is missing. */
const MEMBERS_TIMEOUT_MS = 2500
const MEMBERS_RETRY_MS = 50

/** Authorizes a change against the state that it replaces, which may be newer than the gate's. */
export type Authorize = (state: AuthState) => Rejection

export type RequestedChange = Exclude<AuthChange, { readonly op: `${string}-enable` }>

interface Commit {
  readonly before: AuthState
  readonly result: AuthState | Status
  /** A revision of the system group that contains the result. */
  readonly revision: number
}

export class AuthStore {
  readonly #external: ExternalCaller
  readonly #records: RecordStore
  readonly #members: MemberRotation
  readonly #roster: () => Roster | undefined
  #commits = 0

  constructor(external: ExternalCaller, options: RecordStoreOptions) {
    this.#external = external
    this.#records = new RecordStore(external, options)
    this.#members = new MemberRotation(options.node, options.roster)
    this.#roster = options.roster
  }

  /** A linearizable read. */
  async read(): Promise<AuthState | Status> {
    const found = await this.#records.read([STATE_KEY])
    return found.ok
      ? decodeState(found.value.get(STATE_KEY)?.value)
      : statusOfProblem(found.problem)
  }

  /** After UNAVAILABLE, the change may or may not have been made. */
  change(change: RequestedChange, authorize: Authorize): Promise<Rejection> {
    return this.#commitAndWait(change, authorize)
  }

  /** Fails unless all voters and learners respond. */
  async enable(authorize: Authorize): Promise<Rejection> {
    const begun = await this.#commit({ op: 'begin-enable' }, authorize)
    if (begun instanceof Status) return begun
    if (begun.result instanceof Status) return begun.result
    const { mode, epoch } = begun.result
    if (mode === 'enabled') return this.#outlast(CONFIRMED_MS)
    const failure = (await this.#awaitMembers(begun.revision)) ?? (await this.#outlast(DISABLED_MS))
    const rejection =
      failure ?? (await this.#commitAndWait({ op: 'finish-enable', epoch }, authorize))
    if (rejection !== undefined) await this.#commit({ op: 'cancel-enable', epoch }, authorize)
    return rejection
  }

  /** It also waits if nothing changed: an earlier attempt may have just made the same change. */
  async #commitAndWait(change: AuthChange, authorize: Authorize): Promise<Rejection> {
    const commit = await this.#commit(change, authorize)
    if (commit instanceof Status) return commit
    const { before, result } = commit
    const affectsAccess =
      before.mode === 'enabled' || change.op === 'finish-enable' || change.op === 'disable'
    const failure = affectsAccess ? await this.#outlast(CONFIRMED_MS) : undefined
    return failure ?? (result instanceof Status ? result : undefined)
  }

  async #commit(change: AuthChange, authorize: Authorize): Promise<Commit | Status> {
    if (this.#commits >= MAX_CONCURRENT_COMMITS) return ETCD_ERRORS.tooManyRequests
    this.#commits++
    const outcome = await this.#records.changeUncached([STATE_KEY], (found) => {
      const before = decodeState(found.get(STATE_KEY)?.value)
      const next = authorize(before) ?? applyAuthChange(before, change)
      const result = typeof next === 'string' ? AUTH_ERRORS[next] : next
      const rows = result instanceof Status || result === before ? [] : rowsOf(result)
      return success({ rows, value: { before, result } })
    })
    this.#commits--
    if (!outcome.ok) return statusOfProblem(outcome.problem)
    return { ...outcome.value.value, revision: outcome.value.revision }
  }

  /**
   * Waits until every member of the system group has `revision` on disk. That includes a leaving node
   * that the group has already removed, because it may still serve Chainfire and trust its replica.
   */
  async #awaitMembers(revision: number): Promise<Rejection> {
    const deadlineMs = this.#external.nowMs() + MEMBERS_TIMEOUT_MS
    const listed = this.#roster()?.members ?? []
    const leaving = listed.filter(({ state, role }) => state === 'leaving' && role !== 'store')
    // The loop also visits the members that it adds.
    const nodes = new Set([this.#members.current, ...leaving.map(({ name }) => name)])
    for (const node of nodes) {
      const members = await this.#awaitMember(node, revision, deadlineMs)
      if (members === undefined) {
        this.#members.rotate()
        return memberUnreachable(node)
      }
      for (const member of members) nodes.add(member)
    }
    return undefined
  }

  /** Returns the members that `node` knows, or undefined at the deadline. */
  async #awaitMember(node: NodeName, revision: number, deadlineMs: number) {
    const external = this.#external
    const replica = groupActor.ref(node, SYSTEM)
    while (external.nowMs() < deadlineMs) {
      const timeoutMs = deadlineMs - external.nowMs()
      const stored = await askAsync(external, replica, { kind: 'durable-state' }, timeoutMs)
      if (stored.ok && stored.value.revision >= revision) return stored.value.members
      if (!(await this.#pause(MEMBERS_RETRY_MS))) break
    }
    return undefined
  }

  /** Waits until the copies that were confirmed before now, for `validMs`, have expired. */
  async #outlast(validMs: number): Promise<Rejection> {
    return (await this.#pause(validMs * CLOCK_MARGIN)) ? undefined : ETCD_ERRORS.timeout
  }

  /** False if the thread is stopping or overloaded. */
  #pause(ms: number): Promise<boolean> {
    return new Promise((resolve) => {
      if (!this.#external.after(ms, () => resolve(true))) resolve(false)
    })
  }
}
