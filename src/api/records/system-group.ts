/**
 * IAM's client of the system group. It uses this node's member, or else the other members in
 * rotation. Reads are retried until the deadline, writes only if they certainly had no effect.
 */

import type { AskMember } from '../../actors/chainfire/group/answers.ts'
import { groupActor, type KvProtocol } from '../../actors/chainfire/group/protocol.ts'
import { MemberRotation } from '../../actors/chainfire/system/group.ts'
import { SYSTEM } from '../../actors/chainfire/system/names.ts'
import {
  readRanges,
  type SystemRow,
  writeOf,
  writeOutcomeOf,
} from '../../actors/chainfire/system/requests.ts'
import type { NodeName } from '../../base/ids.ts'
import { MalformedMessage } from '../../base/schema.ts'
import { type Done, failure, type Outcome, success } from '../../core/access/outcome.ts'
import type { Compare, RangeRequest, RequestOp } from '../../core/chainfire/kv/types.ts'
import type { Roster } from '../../core/membership/roster.ts'
import type { ActorRef, ExternalCaller } from '../../runtime/index.ts'
import type { Backoff } from '../backoff.ts'
import { LinkAwareCaller } from '../link-aware-caller.ts'
import { rankMembers } from '../most-advanced.ts'

export interface SystemGroupOptions {
  readonly node: NodeName
  /** This thread's copy of the roster. */
  readonly roster: () => Roster | undefined
}

/** The result of a read: several ranges from one snapshot. */
export interface ReadSnapshot {
  readonly revision: number
  /** The rows of each requested range. */
  readonly ranges: readonly (readonly SystemRow[])[]
  /** Rows follow in the last range. It may end before its limit: see `readRanges`. */
  readonly more: boolean
}

const UNCONFIRMED_TIMEOUT_MS = 2000

const UNREACHABLE =
  "the cluster's records are unavailable: a majority of the voters must be running"
const UNDETERMINED = 'the change may or may not have been applied: check before retrying'

/** Runs `encode`. A value beyond the limits of the stored format makes the request invalid. */
export function tryEncode<T>(encode: () => Outcome<T>): Outcome<T> {
  try {
    return encode()
  } catch (error) {
    if (!(error instanceof MalformedMessage)) throw error
    const field = error.path === '' ? 'it' : error.path
    return failure('invalid', `the change cannot be stored: ${field} must be ${error.expected}`)
  }
}

export class SystemGroupClient {
  readonly #caller: LinkAwareCaller
  readonly #members: MemberRotation
  readonly #rankMembers: () => ReturnType<typeof rankMembers>

  constructor(external: ExternalCaller, { node, roster }: SystemGroupOptions) {
    this.#rankMembers = () => rankMembers(external, { node, roster }, SYSTEM)
    this.#caller = new LinkAwareCaller(external)
    this.#members = new MemberRotation(node, roster)
  }

  /** Reads all ranges from one linearizable snapshot. */
  read(ranges: readonly RangeRequest[], backoff: Backoff, done: Done<ReadSnapshot>): void {
    const member = this.#member
    const ask: AskMember = (request, onResult) =>
      this.#caller.ask(member, request, backoff.attemptTimeoutMs, onResult)
    readRanges(ask, ranges, (rows, revision, more) => {
      if (rows !== undefined) {
        done(success({ revision, ranges: rows, more }))
        return
      }
      backoff.recordTimeout()
      this.#retry(backoff, () => this.read(ranges, backoff, done), done)
    })
  }

  /** Reads from the most advanced member that responds. It needs no quorum, and may be stale. */
  async readUnconfirmed(ranges: readonly RangeRequest[]): Promise<Outcome<ReadSnapshot>> {
    const serializable = ranges.map((range) => ({ ...range, serializable: true }))
    for (const { node } of await this.#rankMembers()) {
      const ask: AskMember = (request, onResult) =>
        this.#caller.ask(groupActor.ref(node, SYSTEM), request, UNCONFIRMED_TIMEOUT_MS, onResult)
      const snapshot = await new Promise<ReadSnapshot | undefined>((done) =>
        readRanges(ask, serializable, (rows, revision, more) =>
          done(rows && { revision, ranges: rows, more }),
        ),
      )
      if (snapshot !== undefined) return success(snapshot)
    }
    return failure('unavailable', UNREACHABLE)
  }

  /** Runs a transaction. The result is its revision, or `conflict` if a comparison failed. */
  write(
    compare: readonly Compare[],
    ops: readonly RequestOp[],
    backoff: Backoff,
    done: Done<number | 'conflict'>,
  ): void {
    const write = tryEncode(() => success(writeOf(compare, ops)))
    if (!write.ok) {
      done(write)
      return
    }
    this.#caller.ask(this.#member, write.value, backoff.remainingMs, (result) => {
      const status = writeOutcomeOf(result)
      if (result.ok) done(success(status === 'written' ? result.value.header.revision : 'conflict'))
      else if (status === 'refused')
        this.#retry(backoff, () => this.write(compare, ops, backoff, done), done)
      else {
        this.#members.rotate()
        done(failure('undetermined', UNDETERMINED))
      }
    })
  }

  get #member(): ActorRef<KvProtocol> {
    return groupActor.ref(this.#members.current, SYSTEM)
  }

  #retry(backoff: Backoff, retry: () => void, done: Done<never>): void {
    this.#members.rotate()
    backoff.retry(0, failure('unavailable', UNREACHABLE), retry, done)
  }
}
