/**
 * One thread's client of the audit logs. Access decisions are buffered and appended to the node's
 * hash chain in batches. Token events are appended at once, and their response waits until the
 * record is durable.
 */

import { rangeOf } from '../../../actors/chainfire/system/requests.ts'
import { auditActor, MAX_APPEND_RECORDS } from '../../../actors/iam/audit/protocol.ts'
import {
  checkpointCodec,
  NODE_CHAINS,
  nodeChainKey,
  truncateRecord,
} from '../../../actors/iam/audit/schemas.ts'
import type { NodeName } from '../../../base/ids.ts'
import type { Checkpoint } from '../../../core/access/hash-chain.ts'
import { failure, type Outcome, success } from '../../../core/access/outcome.ts'
import { AuditBuffer, type AuditBufferOptions } from '../../../core/iam/audit/buffer.ts'
import type { AuditPage, AuditQuery, AuditRecord } from '../../../core/iam/audit/record.ts'
import { nodesOf } from '../../../core/membership/roster.ts'
import type { ExternalCaller } from '../../../runtime/index.ts'
import { Backoff } from '../../backoff.ts'
import { LinkAwareCaller } from '../../link-aware-caller.ts'
import { SystemGroupClient, type SystemGroupOptions } from '../../records/system-group.ts'
import { type RangeReader, readAdminChain } from './admin-chain.ts'

const FLUSH_DELAY_MS = 50
const RETRY_MS = 500
const TIMEOUT_MS = 5000

export interface AuditClientOptions extends SystemGroupOptions {
  readonly external: ExternalCaller
  readonly buffer: AuditBufferOptions
}

export class AuditClient {
  /** The node whose chain receives the records. */
  readonly node: NodeName
  readonly #roster: SystemGroupOptions['roster']
  readonly #external: ExternalCaller
  readonly #buffer: AuditBuffer
  readonly #caller: LinkAwareCaller
  readonly #group: SystemGroupClient
  /** A flush is scheduled or in flight. */
  #flushing = false

  constructor({ node, roster, external, buffer }: AuditClientOptions) {
    this.node = node
    this.#roster = roster
    this.#external = external
    this.#buffer = new AuditBuffer(buffer)
    this.#caller = new LinkAwareCaller(external)
    this.#group = new SystemGroupClient(external, { node, roster })
  }

  /** The number of records that may not be durable yet. */
  get pendingRecords(): number {
    return this.#buffer.size
  }

  /** Whether calls are being rejected because the buffer is full. */
  get isFull(): boolean {
    return this.#buffer.rejectsRequests
  }

  get maxDecisionsPerRequest(): number | undefined {
    return this.#buffer.maxDecisionsPerRequest
  }

  /** Records an allowed call. Returns false if the buffer is full, so the call must be rejected. */
  recordAllowed(createRecord: () => AuditRecord, unsampled = false): boolean {
    const mayProceed = unsampled
      ? this.#buffer.allowedUnsampled(truncateRecord(createRecord()), this.#external.nowMs())
      : this.#buffer.allowed(() => truncateRecord(createRecord()))
    this.#ensureFlush()
    return mayProceed
  }

  /** Records a call that was denied or failed. */
  recordDenied(record: AuditRecord): void {
    this.#buffer.denied(truncateRecord(record), this.#external.nowMs())
    this.#ensureFlush()
  }

  /** Appends a record at once. Unless it is durable, the event must not be reported to a client. */
  recordEvent(record: AuditRecord, done: (durable: boolean) => void): void {
    this.#append([truncateRecord(record)], done)
  }

  /** Flushes all buffered records at shutdown. It gives up on the first failure. */
  close(done: () => void): void {
    const records = this.#buffer.take(this.#external.nowMs(), MAX_APPEND_RECORDS, true)
    if (records.length === 0) done()
    else this.#appendBuffered(records, (durable) => (durable ? this.close(done) : done()))
  }

  /** Whether this node's roster lacks `node`. */
  isOutsideCluster(node: NodeName): boolean {
    const roster = this.#roster()
    return roster !== undefined && !nodesOf(roster).includes(node)
  }

  /** Reads one page of a node's chain. */
  read(node: NodeName, query: AuditQuery): Promise<Outcome<AuditPage>> {
    const unavailable = `the audit log of ${node} is unavailable: retry, or connect to ${node} directly`
    return new Promise((resolve) =>
      this.#caller.ask(
        auditActor.ref(node, node),
        { kind: 'read', ...query },
        TIMEOUT_MS,
        (result) =>
          resolve(result.ok ? success(result.value) : failure('unavailable', unavailable)),
      ),
    )
  }

  /** Reads one page of the chain of administrative changes. */
  readAdmin(query: AuditQuery): Promise<Outcome<AuditPage>> {
    return readAdminChain(this.#createReader(), query)
  }

  /** Returns the latest published checkpoint of every chain, including those of former nodes. */
  async chains(): Promise<Outcome<readonly Checkpoint[]>> {
    const rows = await this.#createReader()(rangeOf(NODE_CHAINS.from, NODE_CHAINS.to))
    if (!rows.ok) return rows
    // The range also has older checkpoints, which are kept as evidence.
    const latest = rows.value.flatMap(({ key, value }) => {
      const checkpoint = checkpointCodec.decode(value)
      return key === nodeChainKey(checkpoint.chain) ? [checkpoint] : []
    })
    return success(latest)
  }

  /** All reads of one reader share a deadline. */
  #createReader(): RangeReader {
    const backoff = new Backoff(this.#external, TIMEOUT_MS)
    return (range) =>
      new Promise((resolve) =>
        this.#group.read([range], backoff, (snapshot) =>
          resolve(snapshot.ok ? success(snapshot.value.ranges[0] ?? []) : snapshot),
        ),
      )
  }

  #ensureFlush(): void {
    if (!this.#flushing && this.#buffer.size > 0) this.#scheduleFlush(FLUSH_DELAY_MS)
  }

  #scheduleFlush(afterMs: number): void {
    this.#flushing = this.#external.after(afterMs, () => this.#flush())
  }

  #flush(): void {
    const records = this.#buffer.take(this.#external.nowMs(), MAX_APPEND_RECORDS)
    if (records.length > 0) {
      this.#appendBuffered(records, (durable) =>
        durable ? this.#flush() : this.#scheduleFlush(RETRY_MS),
      )
      return
    }
    // The buffer may still hold denials back, to merge them with identical ones.
    this.#flushing = false
    this.#ensureFlush()
  }

  /** Records whose append failed or timed out are requeued: a duplicate is better than a loss. */
  #appendBuffered(records: readonly AuditRecord[], done: (durable: boolean) => void): void {
    this.#append(records, (durable) => {
      if (durable) this.#buffer.acknowledge(records)
      else this.#buffer.requeue(records)
      done(durable)
    })
  }

  #append(records: readonly AuditRecord[], done: (durable: boolean) => void): void {
    const actor = auditActor.ref(this.node, this.node)
    this.#external.ask(actor, { kind: 'append', records }, TIMEOUT_MS, ({ ok }) => done(ok))
  }
}
