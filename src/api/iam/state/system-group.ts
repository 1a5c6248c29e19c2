/**
 * Group `system` as IAM asks it, from any node: by the node's own member, or, on a node that has none, by the
 * founders in turn, the last good one first. Reads are repeated while there is time; a write is sent again only
 * while it certainly was not done.
 */

import {
  type Found,
  viewIs,
  viewOf,
  writeOf,
  writtenIs,
} from '../../../actors/chainfire/system/requests.ts'
import { SYSTEM } from '../../../actors/flaredb/options.ts'
import type { NodeName } from '../../../base/ids.ts'
import { bad, type Done, good, type Outcome } from '../../../core/iam/outcome.ts'
import type { Compare, RangeRequest, RequestOp } from '../../../core/kv/types.ts'
import type { AskOutcome } from '../../../runtime/actor.ts'
import { type Address, address } from '../../../runtime/address.ts'
import type { Outside } from '../../../runtime/outside.ts'
import type { KvViewDone, KvWriteDone } from '../../../wire/messages/group.ts'
import { MalformedMessage } from '../../../wire/schema.ts'
import type { Attempt } from '../../flaredb/router/attempt.ts'
import { LinkedAsks } from '../../flaredb/router/linked-asks.ts'

export interface SystemGroupOptions {
  readonly node: NodeName
  /** Who has a member of the group. */
  readonly founders: readonly NodeName[]
}

export interface Viewed {
  readonly revision: number
  /** What each range found. */
  readonly ranges: readonly (readonly Found[])[]
}

/** `conflict`: something was not as the transaction expected it. */
export type WriteEnd = { readonly revision: number } | 'conflict'

const NOBODY = 'the records of IAM cannot be reached: a majority of the founding nodes must run'
const UNKNOWN = 'the change was sent and not answered: look whether it was made'

/** Runs `encode`. A value beyond the limits of the stored format makes the request invalid. */
export function storable<T>(encode: () => Outcome<T>): Outcome<T> {
  try {
    return encode()
  } catch (error) {
    if (!(error instanceof MalformedMessage)) throw error
    const field = error.path === '' ? 'it' : error.path
    return bad('invalid', `the change cannot be stored: ${field} must be ${error.expected}`)
  }
}

export class SystemGroup {
  readonly #asks: LinkedAsks
  readonly #members: readonly Address[]
  #good = 0

  constructor(outside: Outside, { node, founders }: SystemGroupOptions) {
    this.#asks = new LinkedAsks(outside)
    const members = founders.includes(node) ? [node] : founders
    this.#members = members.map((each) => address(each, 'raft-group', SYSTEM))
  }

  /** All of it on one state, which holds every change that was answered before. */
  view(ranges: readonly RangeRequest[], attempt: Attempt, done: Done<Viewed>): void {
    this.#ask(viewOf(...ranges), attempt.tryMs, (outcome) => {
      const found = viewIs(outcome)
      if (found !== undefined) {
        const { message } = outcome as { readonly message: unknown }
        done(good({ revision: (message as KvViewDone).header.revision, ranges: found }))
        return
      }
      attempt.unanswered()
      this.#next()
      this.#again(attempt, () => this.view(ranges, attempt, done), done)
    })
  }

  write(
    compare: readonly Compare[],
    ops: readonly RequestOp[],
    attempt: Attempt,
    done: Done<WriteEnd>,
  ): void {
    const write = storable(() => good(writeOf(compare, ops)))
    if (!write.ok) {
      done(write)
      return
    }
    this.#ask(write.value, attempt.leftMs, (outcome) => {
      switch (writtenIs(outcome)) {
        case 'written': {
          const { message } = outcome as { readonly message: unknown }
          done(good({ revision: (message as KvWriteDone).header.revision }))
          return
        }
        case 'fenced':
          done(good('conflict'))
          return
        case 'refused':
          this.#next()
          this.#again(attempt, () => this.write(compare, ops, attempt, done), done)
          return
        case 'unknown':
          this.#next()
          done(bad('undetermined', UNKNOWN))
      }
    })
  }

  #again(attempt: Attempt, retry: () => void, done: Done<never>): void {
    attempt.again(0, NOBODY, retry, (text) => done(bad('unavailable', text)))
  }

  #ask(
    message: Parameters<LinkedAsks['ask']>[1],
    timeoutMs: number,
    done: (outcome: AskOutcome) => void,
  ): void {
    this.#asks.ask(this.#members[this.#good] as Address, message, timeoutMs, done)
  }

  #next(): void {
    this.#good = (this.#good + 1) % this.#members.length
  }
}
