/**
 * The audit as one thread of a node uses it. Decisions are noted at once and go to the node's chain a moment later;
 * events that somebody is told of wait until their record is on disk.
 */

import { rangeOf } from '../../../actors/chainfire/system/requests.ts'
import { AUDIT } from '../../../actors/iam/audit/options.ts'
import type { NodeName } from '../../../base/ids.ts'
import type { Checkpoint } from '../../../core/audit/checkpoint.ts'
import { Desk, type DeskOptions } from '../../../core/audit/desk.ts'
import type { AuditRecord } from '../../../core/audit/record.ts'
import { bad, type Done, good } from '../../../core/iam/outcome.ts'
import type { AskOutcome } from '../../../runtime/actor.ts'
import { type Address, address } from '../../../runtime/address.ts'
import type { Outside } from '../../../runtime/outside.ts'
import { checkpointShape, fitted, NODE_CHAINS } from '../../../wire/audit-records.ts'
import {
  type AuditNote,
  type AuditPage,
  type AuditRead,
  NOTES_MAX,
} from '../../../wire/messages/audit.ts'
import { Attempt } from '../../flaredb/router/attempt.ts'
import { LinkedAsks } from '../../flaredb/router/linked-asks.ts'
import { readAdminChain } from './admin-chain.ts'
import { SystemGroup } from './system-group.ts'

/** What is noted within so long goes to the chain together. */
const HAND_OVER_MS = 50
/** Before what found no room on disk is tried again. */
const AGAIN_MS = 500
const TIMEOUT_MS = 5000

export interface AuditParts {
  readonly node: NodeName
  readonly founders: readonly NodeName[]
  readonly outside: Outside
  readonly desk: DeskOptions
}

export class Audit {
  /** Whose chain it is. */
  readonly node: NodeName
  readonly #outside: Outside
  readonly #actor: Address
  readonly #desk: Desk
  readonly #asks: LinkedAsks
  readonly #group: SystemGroup
  #busy = false

  constructor({ node, founders, outside, desk }: AuditParts) {
    this.node = node
    this.#outside = outside
    this.#actor = address(node, AUDIT, node)
    this.#desk = new Desk(desk)
    this.#asks = new LinkedAsks(outside)
    this.#group = new SystemGroup(outside, { node, founders })
  }

  /** Records that may not be on disk yet. */
  get waiting(): number {
    return this.#desk.waiting
  }

  /** A call may go on, as far as policy goes. False: there is no room for a record of it, so it may not. */
  allowed(make: () => AuditRecord): boolean {
    const mayGoOn = this.#desk.allowed(() => fitted(make()))
    this.#soon()
    return mayGoOn
  }

  /** A call ends here. */
  denied(record: AuditRecord): void {
    this.#desk.denied(fitted(record), this.#outside.nowMs())
    this.#soon()
  }

  /** Calls back with true once the record is on disk; false: perhaps it is not, and nobody may be told that it happened. */
  happened(record: AuditRecord, done: (noted: boolean) => void): void {
    this.#note([fitted(record)], (outcome) => done(isNoted(outcome)))
  }

  /** No more will be decided: all that waits goes to the chain now. */
  close(done: () => void): void {
    const records = this.#desk.take(this.#outside.nowMs(), NOTES_MAX, true)
    if (records.length === 0) {
      done()
      return
    }
    this.#note(records, (outcome) => {
      this.#settle(records, outcome)
      if (isNoted(outcome)) this.close(done)
      else done()
    })
  }

  /** One page of a node's chain. */
  read(node: NodeName, read: AuditRead, done: Done<AuditPage>): void {
    this.#asks.ask(address(node, AUDIT, node), read, TIMEOUT_MS, (outcome) => {
      if (outcome.ok && outcome.message.kind === 'audit.page')
        done(good(outcome.message as AuditPage))
      else
        done(
          bad('unavailable', `the audit of ${node} does not answer: ask again, or ${node} itself`),
        )
    })
  }

  /** One page of all administrative changes. */
  readAdmin(read: AuditRead, done: Done<AuditPage>): void {
    readAdminChain(this.#group, read, new Attempt(this.#outside, TIMEOUT_MS), done)
  }

  /** The last signed word of every chain that there is or was. */
  chains(done: Done<readonly Checkpoint[]>): void {
    const { from, to } = NODE_CHAINS
    this.#group.view([rangeOf(from, to)], new Attempt(this.#outside, TIMEOUT_MS), (viewed) => {
      if (!viewed.ok) done(viewed)
      else
        done(good((viewed.value.ranges[0] ?? []).map(({ value }) => checkpointShape.decode(value))))
    })
  }

  #soon(): void {
    if (!this.#busy && this.#desk.waiting > 0) this.#later(HAND_OVER_MS)
  }

  #later(afterMs: number): void {
    this.#busy = this.#outside.later(afterMs, () => this.#handOver())
  }

  #handOver(): void {
    const records = this.#desk.take(this.#outside.nowMs(), NOTES_MAX)
    if (records.length === 0) {
      this.#busy = false
      // Refusals that equal ones may still join.
      if (this.#desk.waiting > 0) this.#later(HAND_OVER_MS)
      return
    }
    this.#note(records, (outcome) => {
      this.#settle(records, outcome)
      if (isNoted(outcome)) this.#handOver()
      else this.#later(AGAIN_MS)
    })
  }

  /** What may be on disk and may not is noted again: rather twice than never. */
  #settle(records: readonly AuditRecord[], outcome: AskOutcome): void {
    if (isNoted(outcome)) this.#desk.noted(records)
    else this.#desk.notTaken(records)
  }

  #note(records: readonly AuditRecord[], done: (outcome: AskOutcome) => void): void {
    const note: AuditNote = { kind: 'audit.note', records }
    this.#outside.askThen(this.#actor, note, TIMEOUT_MS, done)
  }
}

const isNoted = (outcome: AskOutcome): boolean =>
  outcome.ok && outcome.message.kind === 'audit.noted'
