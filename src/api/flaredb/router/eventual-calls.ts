/**
 * Writes to eventual namespaces: any replica takes them, and what lies in one region goes as one command. They
 * go again until one has answered: twice is no more than once, later.
 */

import type { EventualOp } from '../../../core/eventual/types.ts'
import type { NamespaceId, Timestamp } from '../../../core/region/types.ts'
import type { EventualWrite, EventualWritten } from '../../../wire/messages/eventual.ts'
import type { Attempt } from './attempt.ts'
import type { Directory, Part } from './directory.ts'
import type { Problem } from './outcome.ts'
import type { RegionCalls } from './region-calls.ts'

export interface EventualBatch {
  readonly namespace: NamespaceId
  readonly ops: readonly EventualOp[]
  /** The highest version that the client has read of these keys. */
  readonly after: Timestamp | undefined
  /** Whether to tell which keys were there. */
  readonly look: boolean
}

/** What became of the operations that one region held. */
export interface EventualPart {
  /** Positions in the batch. */
  readonly ops: readonly number[]
  readonly outcome:
    | {
        readonly type: 'written'
        readonly version: Timestamp
        /** In the order of `ops`; empty unless asked for. */
        readonly existed: readonly boolean[]
      }
    | { readonly type: 'failed'; readonly problem: Problem }
}

export interface EventualParts {
  readonly directory: Directory
  readonly regions: RegionCalls
}

interface Indexed {
  readonly op: EventualOp
  readonly index: number
  /** Was sent before, and may have been done: no later refusal makes that certain. */
  readonly lost: boolean
}

type One = (part: EventualPart | undefined, more: number) => void

export class EventualCalls {
  readonly #parts: EventualParts

  constructor(parts: EventualParts) {
    this.#parts = parts
  }

  batch(
    batch: EventualBatch,
    attempt: Attempt,
    done: (parts: readonly EventualPart[]) => void,
  ): void {
    const parts: EventualPart[] = []
    let open = 1
    const one: One = (part, more) => {
      if (part !== undefined) parts.push(part)
      open += more - 1
      if (open === 0) done(parts.toSorted((a, b) => (a.ops[0] as number) - (b.ops[0] as number)))
    }
    const indexed = batch.ops.map((op, index) => ({ op, index, lost: false }))
    this.#spread(batch, indexed, attempt, one)
  }

  /** Tells of each part as it ends, and of how many new parts an old one became. */
  #spread(batch: EventualBatch, ops: readonly Indexed[], attempt: Attempt, one: One): void {
    const { directory } = this.#parts
    directory.group(
      batch.namespace,
      ops,
      ({ op }) => op.key,
      attempt,
      (grouped) => {
        if (!grouped.ok) {
          one(failed(ops, grouped.problem), 0)
          return
        }
        one(undefined, grouped.value.length)
        for (const part of grouped.value) this.#write(batch, part, attempt, one)
      },
    )
  }

  #write(batch: EventualBatch, { region, items }: Part<Indexed>, attempt: Attempt, one: One): void {
    const { after, look } = batch
    const { epoch } = region.descriptor
    const ops = items.map(({ op }) => op)
    const message: EventualWrite = { kind: 'eventual.write', epoch, ops, after, look }
    const options = { repeatable: true, anywhere: true, attempt }
    this.#parts.regions.ask(region, message, options, (reply) => {
      if (reply.type === 'ends') one(failed(items, reply.problem), 0)
      else if (reply.type === 'again') {
        const sent = reply.lost ? items.map((item) => ({ ...item, lost: true })) : items
        const anew = () => this.#spread(batch, sent, attempt, one)
        attempt.again(reply.afterMs, reply.problem, anew, (last) => one(failed(sent, last), 0))
      } else {
        const { version, existed } = reply.message as EventualWritten
        const outcome = { type: 'written', version, existed } as const
        one({ ops: items.map(({ index }) => index), outcome }, 0)
      }
    })
  }
}

const LOST: Problem = {
  reason: 'undetermined',
  text: 'no replica answered this write in time: it may have been done or not; it can be sent again',
}

const failed = (items: readonly Indexed[], problem: Problem): EventualPart => ({
  ops: items.map(({ index }) => index),
  outcome: { type: 'failed', problem: items.some(({ lost }) => lost) ? LOST : problem },
})
