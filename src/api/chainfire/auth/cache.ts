/**
 * A thread's copy of etcd's users and roles. It may be used for a fixed time from the start of the
 * read that confirmed it, and `AuthStore` waits for that time after a change. Only requests cause
 * reads. See docs/internals/chainfire.md#etcds-users.
 */

import type { AskMember } from '../../../actors/chainfire/group/answers.ts'
import { groupActor, type KvProtocol } from '../../../actors/chainfire/group/protocol.ts'
import { MemberRotation, SYSTEM } from '../../../actors/chainfire/system/group.ts'
import { type ReadRows, rangeOf, readRanges } from '../../../actors/chainfire/system/requests.ts'
import { AccessTable } from '../../../core/chainfire/auth/access.ts'
import { INITIAL_STATE } from '../../../core/chainfire/auth/state.ts'
import { type ActorRef, askAsync, type ExternalCaller } from '../../../runtime/index.ts'
import { RecordStore, type RecordStoreOptions } from '../../iam/state/record-store.ts'
import { decodeMode, decodeState, MODE_KEY, STATE_KEY } from './records.ts'

/** How long the result of a linearizable read may be used. */
export const CONFIRMED_MS = 200
/** How long a thread may rely on this node's replica saying that authentication is disabled. */
export const DISABLED_MS = 1000

const DISABLED = new AccessTable(INITIAL_STATE)

export class AuthCache {
  readonly #external: ExternalCaller
  readonly #records: RecordStore
  readonly #replica: ActorRef<KvProtocol>
  readonly #members: MemberRotation
  readonly #timeoutMs: number
  /** The last state that was loaded, with the revision of its rows. */
  #loaded = { table: DISABLED, revision: 0 }
  #table = DISABLED
  #validUntilMs = Number.NEGATIVE_INFINITY
  #refreshAtMs = Number.NEGATIVE_INFINITY
  #refreshing: Promise<boolean> | undefined
  #isMember = false

  constructor(external: ExternalCaller, options: RecordStoreOptions) {
    this.#external = external
    this.#records = new RecordStore(external, options)
    this.#replica = groupActor.ref(options.node, SYSTEM)
    this.#members = new MemberRotation(options.node, options.roster)
    this.#timeoutMs = options.timeoutMs
  }

  /** The table that the last admitted request saw, or a later one. It may have expired. */
  get latest(): AccessTable {
    return this.#table
  }

  /**
   * A table with all changes that have returned, or undefined if that cannot be confirmed in time.
   * Its users and roles are meaningful only if it is enabled.
   */
  current(): AccessTable | Promise<AccessTable | undefined> {
    const nowMs = this.#external.nowMs()
    if (nowMs >= this.#validUntilMs) return this.#awaitRefresh(nowMs)
    if (nowMs >= this.#refreshAtMs) void this.#refresh()
    return this.#table
  }

  async #awaitRefresh(arrivalMs: number): Promise<AccessTable | undefined> {
    // A slow read that is already in flight may have started too early.
    while (arrivalMs >= this.#validUntilMs) if (!(await this.#refresh())) return undefined
    return this.#table
  }

  #refresh(): Promise<boolean> {
    this.#refreshing ??= this.#read().finally(() => {
      this.#refreshing = undefined
    })
    return this.#refreshing
  }

  async #read(): Promise<boolean> {
    const startMs = this.#external.nowMs()
    if (await this.#isDisabledLocally()) return this.#use(DISABLED, startMs, DISABLED_MS)
    const head = await this.#records.read([MODE_KEY])
    if (!head.ok) return false
    if ((head.value.get(MODE_KEY)?.revision ?? 0) !== this.#loaded.revision) {
      const found = await this.#records.read([STATE_KEY])
      if (!found.ok) return false
      const row = found.value.get(STATE_KEY)
      const table = new AccessTable(decodeState(row?.value))
      this.#loaded = { table, revision: row?.revision ?? 0 }
    }
    return this.#use(this.#loaded.table, startMs, CONFIRMED_MS)
  }

  #use(table: AccessTable, startMs: number, validMs: number): true {
    this.#table = table
    this.#validUntilMs = startMs + validMs
    this.#refreshAtMs = startMs + validMs / 2
    return true
  }

  /**
   * Needs no quorum: authentication is not enabled until every member has stored `enabling`. A
   * replica that has not yet applied its own addition to the group may have missed that.
   */
  async #isDisabledLocally(): Promise<boolean> {
    // A store has no replica.
    if (this.#members.current !== this.#replica.node) return false
    if (!this.#isMember) {
      const request = { kind: 'applied-state' } as const
      const applied = await askAsync(this.#external, this.#replica, request, this.#timeoutMs)
      this.#isMember = applied.ok && applied.value.isMember
      if (!this.#isMember) return false
    }
    const ask: AskMember = (request, onResult) =>
      this.#external.ask(this.#replica, request, this.#timeoutMs, onResult)
    const range = { ...rangeOf(MODE_KEY), serializable: true }
    const rows = await new Promise<ReadRows>((resolve) => readRanges(ask, [range], resolve))
    return rows !== undefined && decodeMode(rows[0]?.[0]?.value) === 'disabled'
  }
}
