/**
 * The state of one replica, and the user's commands and queries on it.
 *
 * The state lives in memory. It equals the latest snapshot plus the commands that have succeeded since, and this class
 * keeps both. That is how it undoes a command that has thrown halfway: it decodes the snapshot, and runs the successful
 * commands again. Commands that succeed thus pay nothing for being atomic. A command throws on every replica alike, so
 * the replicas stay equal, and one bad request cannot stop the group.
 */

import { assert, must } from '../../../base/assert.ts'
import type { Bytes } from '../../../base/bytes.ts'
import { pack, unpack } from '../../../base/msgpack.ts'
import { bytes, int, struct, text } from '../../../base/schema.ts'
import type { Entry } from '../../../core/raft/types.ts'
import type { Context } from '../../../runtime/index.ts'
import type { ReplicatedActor } from '../definition.ts'
import { MAX_PAYLOAD_BYTES, type Payload } from '../payload.ts'
import { decodeData, encodeData } from '../plain-data.ts'
import { type RunUserCode, type UserCodeHooks, userCodeOf } from '../user-code.ts'
import { received, type WireKind, type WireMessage } from '../wire.ts'
import type { Snapshot } from './snapshot-rows.ts'

const commandRecord = struct({ kind: text(64), fields: bytes(MAX_PAYLOAD_BYTES), wallMs: int })

/** Returns the data of the log entry for a command. */
export const encodeCommand = ({ kind, fields }: WireMessage, wallMs: number): Bytes =>
  pack(commandRecord.encode({ kind, fields: fields.bytes, wallMs: Math.floor(wallMs) }))

/** The reply of a command or query, or the description of what it threw. */
export type Outcome = { readonly reply: Payload } | { readonly thrown: string }

export class ReplicatedState {
  value: object = {}
  appliedIndex = 0
  readonly #context: Context
  readonly #definition: ReplicatedActor
  readonly #wire: WireKind
  readonly #hooks: UserCodeHooks
  readonly #run: RunUserCode
  /** The date of the latest command that has succeeded. */
  #wallMs = 0
  #snapshot: Snapshot
  #sinceSnapshot: Entry[] = []

  constructor(context: Context, definition: ReplicatedActor, wire: WireKind, hooks: UserCodeHooks) {
    this.#context = context
    this.#definition = definition
    this.#wire = wire
    this.#hooks = hooks
    this.#run = userCodeOf(hooks, context.self)
    this.value = this.#run('initialState', definition.initialState)
    this.#snapshot = this.takeSnapshot()
    // The user may return the same object each time, so the replica works on a copy.
    this.load(this.#snapshot, 'initialState')
  }

  isCommand(kind: string): boolean {
    return this.#definition.commands?.[kind] !== undefined
  }

  takeSnapshot(): Snapshot {
    const subject = `the state of ${this.#definition.kind}`
    const data = this.#run('the snapshot', () => encodeData(this.value, subject))
    this.#snapshot = { index: this.appliedIndex, wallMs: this.#wallMs, data }
    this.#sinceSnapshot = []
    return this.#snapshot
  }

  load(snapshot: Snapshot, cause = 'loading a snapshot'): void {
    this.#snapshot = snapshot
    this.#sinceSnapshot = []
    this.appliedIndex = snapshot.index
    this.#rebuild()
    this.#publish(cause)
  }

  /** Applies the next committed entry. Returns undefined if it is one of Raft's own. */
  apply(entry: Entry): Outcome | undefined {
    assert(entry.index === this.appliedIndex + 1, 'entries are applied in order')
    this.appliedIndex = entry.index
    if (entry.kind !== 'data') {
      this.#publish('an entry of Raft itself')
      return undefined
    }
    const { label, run } = this.#commandIn(entry)
    const outcome = this.#attempt(label, run)
    if ('reply' in outcome) this.#sinceSnapshot.push(entry)
    else this.#rebuild()
    this.#publish(label)
    return outcome
  }

  query(request: WireMessage): Outcome {
    const query = must(this.#definition.queries?.[request.kind], 'the request is a query')
    const label = `the query ${request.kind}`
    const outcome = this.#attempt(label, () =>
      this.#wire.replyOf(request.kind).seal(query(this.value, received(request))),
    )
    this.#publish(label)
    return outcome
  }

  #rebuild(): void {
    this.value = decodeData(this.#snapshot.data) as object
    this.#wallMs = this.#snapshot.wallMs
    for (const entry of this.#sinceSnapshot) {
      const { label, run } = this.#commandIn(entry)
      this.#run(label, run)
    }
  }

  #commandIn({ index, data }: Entry): { label: string; run(): Payload } {
    const { kind, fields, wallMs } = commandRecord.decode(unpack(data))
    const request = this.#requestOf(kind, fields)
    const run = (): Payload => {
      this.#wallMs = Math.max(this.#wallMs, wallMs)
      const context = { index, wallMs: this.#wallMs }
      const reply = this.#definition.commands[kind]?.(this.value, request, context)
      return this.#wire.replyOf(kind).seal(reply)
    }
    return { label: `the command ${kind}`, run }
  }

  /** Stops the node if its code does not accept a command, because skipping it would make this replica differ. */
  #requestOf(kind: string, fields: Bytes): { kind: string } {
    try {
      if (!this.isCommand(kind)) throw new TypeError('there is no such command')
      return { kind, ...(this.#wire.fieldsOf(kind).open(fields) as object) }
    } catch (error) {
      return this.#context.fatal(
        `the log of ${this.#definition.kind} has a command ${kind} that this node's code cannot apply (${(error as Error).message}); start the node with code that accepts it`,
      )
    }
  }

  #attempt(label: string, code: () => Payload): Outcome {
    try {
      return { reply: this.#run(label, code) }
    } catch (error) {
      const stack = error instanceof Error ? error.stack : undefined
      this.#context.log.error({ stack }, `${label} threw`)
      return { thrown: `${label} threw ${error instanceof Error ? error : 'a value'}` }
    }
  }

  #publish(cause: string): void {
    this.#hooks.onReplicaState?.(this.#context.self, this.appliedIndex, this.value, cause)
  }
}
