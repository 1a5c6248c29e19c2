/**
 * The actor that keeps a node's audit: decisions of its doors and what became of tokens, as a hash chain in the
 * node's own store. What it has answered for is on disk. Where it begins it says so.
 *
 * Left to others: what is noted and what is not (`core/audit/desk.ts`), administrative changes (the ledger).
 */

import { must } from '../../../base/assert.ts'
import { type AuditRecord, PLAIN_RECORD } from '../../../core/audit/record.ts'
import type {
  Actor,
  ActorKind,
  AskOutcome,
  Context,
  Input,
  Question,
} from '../../../runtime/actor.ts'
import type { Message } from '../../../runtime/message.ts'
import type { AuditNote, AuditNoted, AuditRead } from '../../../wire/messages/audit.ts'
import { signerOf } from '../../../wire/signatures.ts'
import type { TreeOptions, TreePorts } from '../../options.ts'
import { refuse } from '../../refuse.ts'
import { ChainWriter } from './chain-writer.ts'
import { Checkpoints } from './checkpoints.ts'
import { CHANGES_TAG, Countersigner } from './countersigner.ts'
import { AUDIT, type AuditOptions } from './options.ts'
import { Reading } from './reading.ts'
import { Retention, TRIM_TAG } from './retention.ts'

const CHECKPOINT = 'checkpoint'
/** Before a signed word that nobody took is said anew. */
const AGAIN_MS = 1000
/** Below this part of the free space that clients need, nothing is noted. */
const RESERVE = 1 / 2

export function auditKind(options: TreeOptions, ports: TreePorts, audit: AuditOptions): ActorKind {
  return { kind: AUDIT, create: () => new Audit(options, ports, audit) }
}

interface Rooms {
  readonly writer: ChainWriter
  readonly checkpoints: Checkpoints
  readonly retention: Retention
  readonly countersigner: Countersigner
}

class Audit implements Actor {
  readonly #options: TreeOptions
  readonly #ports: TreePorts
  readonly #audit: AuditOptions
  readonly #reading = new Reading()
  #rooms: Rooms | undefined

  constructor(options: TreeOptions, ports: TreePorts, audit: AuditOptions) {
    this.#options = options
    this.#ports = ports
    this.#audit = audit
  }

  receive(input: Input, context: Context): void {
    if (input.type === 'start') this.#rooms = this.#open(context)
    const rooms = must(this.#rooms, 'a life begins with its start')
    switch (input.type) {
      case 'start':
        rooms.writer.append([ofItself('audit:chain:begin', context)], context)
        // At once: who asks for all chains is to find this one.
        rooms.checkpoints.make(context)
        rooms.countersigner.look(context)
        context.setTimer(CHECKPOINT, this.#audit.checkpointMs)
        return
      case 'timer':
        rooms.checkpoints.make(context)
        rooms.countersigner.look(context)
        rooms.retention.look(context)
        context.setTimer(CHECKPOINT, this.#audit.checkpointMs)
        return
      case 'message':
        if (input.question !== undefined) {
          this.#message(rooms, input.message, input.question, context)
        }
        return
      case 'answer':
        if (input.tag === CHANGES_TAG) this.#countersigned(rooms, input.outcome, context)
        else if (!rooms.checkpoints.answered(input.outcome, context)) {
          context.setTimer(CHECKPOINT, Math.min(AGAIN_MS, this.#audit.checkpointMs))
        }
        return
      case 'landed':
        rooms.checkpoints.landed(context)
        return
      case 'scanned':
        if (input.tag === TRIM_TAG) rooms.retention.scanned(input.rows, context)
        else this.#reading.scanned(input.tag, input.rows, input.more, context)
        return
      default:
        return
    }
  }

  inspect(): object {
    if (this.#rooms === undefined) return {}
    const { writer, checkpoints, retention, countersigner } = this.#rooms
    const { chain, head, bytes } = writer
    const { signed, published } = checkpoints
    return {
      chain,
      first: retention.first,
      last: head.seq,
      bytes,
      signed,
      published,
      changes: countersigner.signed,
    }
  }

  #open(context: Context): Rooms {
    const { node, incarnation } = this.#options
    const signer = signerOf(this.#audit.signingSeed)
    const writer = new ChainWriter(`${node}/${incarnation}`, context)
    return {
      writer,
      checkpoints: new Checkpoints(writer, signer, this.#options),
      retention: new Retention(writer, signer, this.#audit.keepBytes, context),
      countersigner: new Countersigner(signer, this.#options, context),
    }
  }

  /** What is wrong with the other chain stands in this one, which is none of theirs who wronged it. */
  #countersigned(rooms: Rooms, outcome: AskOutcome, context: Context): void {
    const at = rooms.countersigner.answered(outcome, context)
    if (at === undefined) return
    const reason = `from change ${at} on they are not what was signed`
    context.log.error(
      { at },
      'the chain of administrative changes was tampered with: verify the disks',
    )
    context.meter.count('plasma_audit_changes_damaged_total')
    const record = ofItself('audit:changes:verify', context)
    rooms.writer.append([{ ...record, outcome: 'failed', reason }], context)
  }

  #message(rooms: Rooms, message: Message, question: Question, context: Context): void {
    if (message.kind === 'audit.note') this.#note(rooms, message as AuditNote, question, context)
    else if (message.kind === 'audit.read') {
      this.#reading.ask(message as AuditRead, question, rooms.writer.head.seq, context)
    }
  }

  #note(rooms: Rooms, { records }: AuditNote, question: Question, context: Context): void {
    const { writer, checkpoints } = rooms
    if (this.#ports.disk().freeBytes < this.#options.limits.minFreeBytes * RESERVE) {
      context.meter.count('plasma_audit_refused_total', records.length)
      refuse(question, 'no-space', context)
      return
    }
    if (records.length > 0) writer.append(records, context)
    const noted: AuditNoted = { kind: 'audit.noted', seq: writer.head.seq }
    context.answer(question, noted)
    context.meter.count('plasma_audit_records_total', records.length)
    if (writer.head.seq - checkpoints.signed >= this.#audit.checkpointRecords) {
      checkpoints.make(context)
    }
  }
}

const ofItself = (action: string, { systemMs }: Context): AuditRecord => ({
  ...PLAIN_RECORD,
  atMs: systemMs,
  untilMs: systemMs,
  kind: 'audit',
  action,
  outcome: 'allowed',
})
