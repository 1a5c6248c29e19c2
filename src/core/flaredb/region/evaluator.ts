/**
 * Turns commands into log entries on a region's leader, like TiKV's transaction scheduler. An
 * evaluator lives for one term. It guarantees that:
 * - Commands on the same key are evaluated in order, each after the previous one is applied.
 * - Nothing commits at or below a timestamp that was read, or twice at one timestamp on one key.
 * - A write with an idempotency key takes effect at most once.
 *
 * The region actor checks request epochs and carries out the effects: it allocates timestamps,
 * reads rows and proposes entries.
 */

import { must, unreachable } from '../../../base/assert.ts'
import type { Bytes } from '../../../base/bytes.ts'
import { ChurnMap } from '../../../base/passing-map.ts'
import { type KeyText, keyText } from '../../chainfire/mvcc/key-text.ts'
import { containsKey } from './descriptor.ts'
import type { DataEntry } from './entry.ts'
import { CommitClock } from './evaluate/commit-clock.ts'
import { evaluateCheckTxnStatus, evaluateTxnHeartbeat } from './evaluate/fate.ts'
import { evaluateCommit, evaluateRollback } from './evaluate/finish.ts'
import { InFlightCommits } from './evaluate/in-flight.ts'
import { VersionLoader } from './evaluate/knowledge.ts'
import { Latches } from './evaluate/latches.ts'
import { checkLocksBeforeGc, createRangeScan, type RangeCommand } from './evaluate/looks.ts'
import { type LiveVersion, VersionCache } from './evaluate/newest.ts'
import { evaluatePrewrite } from './evaluate/prewrite.ts'
import { distinct, keysOf, newTask, type Task } from './evaluate/task.ts'
import type { Proposal, EvalContext, Decision } from './evaluate/verdict.ts'
import { evaluateWrite } from './evaluate/write.ts'
import type { EvaluatorEffect } from './evaluation.ts'
import type { ChangesRequest } from './feed/types.ts'
import { MAX_TASK_BYTES, MAX_TASKS, MAX_WAITERS_PER_KEY, MAX_WRITE_BYTES } from './limits.ts'
import type { RegionReplica } from './replica.ts'
import type { VersionRow, VersionSpan } from './rows.ts'
import { MAX_TS, laterTs, NO_TS, earlierTs } from './timestamps.ts'
import type { RegionCommand, RegionQuery, RegionError, CommandResult, Timestamp } from './types.ts'

interface PendingRead {
  readonly task: Task
  /** Undefined for a page of a range scan. */
  readonly key: KeyText | undefined
}

const BUSY: RegionError = { reason: 'busy', retryMs: 50 }
const NOT_READY: RegionError = { reason: 'not-ready' }
const STALE_EPOCH: RegionError = { reason: 'epoch', regions: [] }
/** A command is rejected as busy after readers have overtaken this many of its timestamps. */
const MAX_TIMESTAMP_RETRIES = 16
const NOTHING_FREED = { rows: 0, bytes: 0 }

export class Evaluator {
  readonly #replica: RegionReplica
  readonly #cache: VersionCache
  readonly #clock: CommitClock
  readonly #latches = new Latches<Task>()
  readonly #inFlight = new InFlightCommits()
  /** Ids of the tasks whose prewrites are proposed but not applied. */
  readonly #pendingPrewrites = new Set<number>()
  readonly #tasks = new ChurnMap<number, Task>()
  readonly #reads = new ChurnMap<number, PendingRead>()
  #effects: EvaluatorEffect[] = []
  #bytes = 0
  #read = 0
  #frozen = false
  /** The replica's safe point, or that of a GC command in progress. */
  #safePoint: Timestamp

  /**
   * `initialTs` must be allocated after the election, so that it bounds all reads and commits of
   * earlier leaders.
   */
  constructor(replica: RegionReplica, initialTs: Timestamp) {
    this.#replica = replica
    this.#cache = new VersionCache(initialTs)
    this.#clock = new CommitClock(initialTs, this.#cache)
    this.#safePoint = replica.safePoint
  }

  get maxTs(): Timestamp {
    return laterTs(this.#clock.maxReadTs, this.#replica.maxCommitTs)
  }

  get tasks(): number {
    return this.#tasks.size
  }

  /**
   * Accepts a command whose epoch has been checked. Task ids must be unique. If
   * `needsTimestamp(command)`, the timestamp must have been allocated after the command arrived.
   */
  submit(taskId: number, command: RegionCommand, ts: Timestamp = NO_TS): void {
    this.#clock.issued(ts)
    const task = newTask(taskId, command, ts, new VersionLoader(this.#cache))
    const error = this.#refusal(task)
    if (error !== undefined) {
      this.#effects.push({ type: 'refuse', taskId, error })
      return
    }
    this.#tasks.set(taskId, task)
    this.#bytes += task.bytes
    if (command.op === 'delete-range' || command.op === 'collect') this.#startScan(task, command)
    else if (this.#latches.acquire(task)) this.#evaluate(task)
  }

  onTimestamp(taskId: number, ts: Timestamp): void {
    this.#clock.issued(ts)
    const task = this.#tasks.get(taskId)
    if (task === undefined || !task.awaitingTimestamp) return
    task.awaitingTimestamp = false
    task.ts = ts
    task.timestampCount += 1
    this.#evaluate(task)
  }

  /** Delivers the page for a `read` effect. `more`: the span continues after the last row. */
  onRead(read: number, rows: readonly VersionRow[], more: boolean): void {
    const pending = this.#reads.get(read)
    if (pending === undefined) return
    this.#reads.delete(read)
    const { task, key } = pending
    if (this.#tasks.get(task.taskId) !== task) return
    task.pendingReads -= 1
    if (key === undefined) {
      this.#onScanPage(task, rows, more)
      return
    }
    task.loader.add(key, rows, more)
    if (task.pendingReads === 0) this.#evaluate(task)
  }

  /** Call in log order, after the entry has been applied to the replica. */
  onApplied(taskId: number, outcome: 'done' | 'epoch' | 'driver'): void {
    this.#inFlight.remove(taskId)
    this.#pendingPrewrites.delete(taskId)
    const task = this.#tasks.get(taskId)
    const proposal = task?.proposal
    if (task === undefined || proposal === undefined) return
    task.proposal = undefined
    if (outcome !== 'done') {
      this.#reject(task, STALE_EPOCH)
      return
    }
    this.#cache.onApplied(proposal.writes)
    if (proposal.resumeIndex === undefined) {
      this.#reply(task, proposal.result)
    } else {
      task.resumeIndex = proposal.resumeIndex
      this.#evaluate(task)
    }
  }

  /** Call if Raft did not accept the proposal. */
  onDropped(taskId: number, error: RegionError): void {
    this.#inFlight.remove(taskId)
    this.#pendingPrewrites.delete(taskId)
    const task = this.#tasks.get(taskId)
    if (task !== undefined) this.#reject(task, error)
  }

  /** Rejects waiting and new commands until `unfreeze`, for example while a split is in the log. */
  freeze(): void {
    this.#frozen = true
    // Rejecting a task releases its latches, and `#evaluate` rejects the tasks that this unblocks.
    for (const task of this.#tasks.values()) {
      if (task.proposal === undefined) this.#reject(task, NOT_READY)
    }
  }

  unfreeze(): void {
    this.#frozen = false
  }

  /** Call when leadership ends. Every task is rejected or reported as undetermined. */
  close(): void {
    this.#frozen = true
    for (const { taskId, proposal, resumeIndex } of this.#tasks.values()) {
      const error: RegionError = { reason: 'not-leader', leader: undefined }
      this.#effects.push(
        proposal === undefined && resumeIndex === 0
          ? { type: 'refuse', taskId, error }
          : { type: 'undetermined', taskId },
      )
    }
    this.#tasks.clear()
    this.#reads.clear()
  }

  /**
   * The highest commit timestamp that the oracle is known to have issued. Future locks commit above
   * it.
   */
  get maxIssuedCommitTs(): Timestamp {
    return earlierTs(this.#replica.maxCommitTs, this.#clock.maxIssuedTs)
  }

  /**
   * Chooses a read's timestamp and raises max ts. Call after the read index is applied and all
   * effects are taken. If `wait` is set, the read must wait for the pending entries and check locks
   * again.
   */
  beginRead(query: RegionQuery): { readonly at: Timestamp; readonly wait: boolean } {
    if (query.op === 'locks') return { at: MAX_TS, wait: false }
    const { at: requested } = query
    if (requested !== undefined) this.#clock.issued(requested)
    const at =
      query.op === 'changes'
        ? this.#feedLimit(query)
        : (requested ?? laterTs(this.#replica.maxCommitTs, this.#safePoint))
    this.#clock.observeRead(at)
    const lowest = this.#inFlight.lowest()
    // A pending prewrite may get exactly this commit timestamp if the oracle has not issued it yet.
    const ahead = this.#pendingPrewrites.size > 0 && at > this.#clock.maxIssuedTs
    return { at, wait: ahead || (lowest !== undefined && lowest <= at) }
  }

  /**
   * Returns the version of a key that is visible at `ts`, if it is cached. Version 0 means that the
   * key is absent.
   */
  cachedVersion(key: Bytes, at: Timestamp): LiveVersion | undefined {
    const state = this.#cache.get(keyText(key))
    return state !== undefined && state.newestTs <= at ? state.live : undefined
  }

  /** Returns and clears the pending effects, in order. */
  takeEffects(): readonly EvaluatorEffect[] {
    const effects = this.#effects
    this.#effects = []
    return effects
  }

  /** Checks the invariants of the latches. */
  audit(): void {
    this.#latches.audit()
  }

  /**
   * Bypassed transactions were pushed only above the requested timestamp, so the feed cannot
   * resolve beyond it.
   */
  #feedLimit({ at, cursor, bypassTxns }: ChangesRequest): Timestamp {
    if (cursor !== undefined) return cursor.until
    return bypassTxns.length > 0 ? (at ?? NO_TS) : laterTs(at ?? NO_TS, this.maxIssuedCommitTs)
  }

  #refusal({ command, bytes, keyTexts }: Task): RegionError | undefined {
    if (this.#frozen) return NOT_READY
    if (bytes > MAX_WRITE_BYTES) return { reason: 'too-large' }
    const { descriptor } = this.#replica
    if (!keysOf(command).every((key) => containsKey(descriptor, key))) return STALE_EPOCH
    const full =
      this.#tasks.size >= MAX_TASKS ||
      this.#bytes + bytes > MAX_TASK_BYTES ||
      this.#latches.longestQueue(keyTexts) >= MAX_WAITERS_PER_KEY
    return full ? BUSY : undefined
  }

  /** The task must hold all its latches. */
  #evaluate(task: Task): void {
    if (this.#frozen) this.#reject(task, NOT_READY)
    else this.#execute(task, this.#verdict(task))
  }

  #execute(task: Task, decision: Decision): void {
    switch (decision.type) {
      case 'wait':
        for (const { text, span } of task.loader.takeRequests()) this.#requestRead(task, text, span)
        break
      case 'stamp':
        this.#renewTimestamp(task)
        break
      case 'answer':
        this.#reply(task, decision.result)
        break
      case 'refuse':
        this.#reject(task, decision.error)
        break
      case 'propose':
        this.#propose(task, decision)
        break
      default:
        unreachable(decision)
    }
  }

  #verdict(task: Task): Decision {
    const { command, commandKeys } = task
    const context = this.#scene(task)
    switch (command.op) {
      case 'write':
        return evaluateWrite(command, commandKeys, context)
      case 'prewrite':
        return evaluatePrewrite(command, commandKeys, context)
      case 'commit':
        return evaluateCommit(command, commandKeys, context, task.resumeIndex)
      case 'rollback':
        return evaluateRollback(command, commandKeys, context)
      case 'check-txn':
        return evaluateCheckTxnStatus(command, must(commandKeys[0], 'the command has a primary key'), context)
      case 'txn-alive':
        return evaluateTxnHeartbeat(command, must(commandKeys[0], 'the command has a primary key'), context)
      case 'delete-range':
      case 'collect':
        return must(task.scan, 'a range command is evaluated after its scan').decision(commandKeys, context)
    }
  }

  #scene(task: Task): EvalContext {
    return {
      locks: this.#replica.locks,
      sessions: this.#replica.sessions,
      loader: task.loader,
      ts: task.ts,
      safePoint: this.#safePoint,
      maxReadTs: this.#clock.maxReadTs,
      chooseCommitTs: (keyTexts, atLeast) => this.#clock.chooseCommitTs(task.ts, keyTexts, atLeast),
    }
  }

  #renewTimestamp(task: Task): void {
    if (task.timestampCount >= MAX_TIMESTAMP_RETRIES) {
      this.#reject(task, BUSY)
      return
    }
    task.awaitingTimestamp = true
    this.#effects.push({ type: 'stamp', taskId: task.taskId })
  }

  #propose(task: Task, proposal: Proposal): void {
    const { taskId } = task
    const { writes, commitTs, sessionResults = [], freed, safePoint } = proposal
    task.proposal = proposal
    if (commitTs !== undefined) this.#inFlight.add(taskId, commitTs)
    else if (task.command.op === 'prewrite') this.#pendingPrewrites.add(taskId)
    const entry: DataEntry = {
      type: 'data',
      version: this.#replica.descriptor.epoch.version,
      writes,
      freed: freed ?? NOTHING_FREED,
      sessionResults,
      safePoint,
    }
    this.#effects.push({ type: 'propose', taskId, entry })
  }

  #startScan(task: Task, command: RangeCommand): void {
    if (command.op === 'collect' && !this.#prepareGc(task, command.safePoint)) return
    const { descriptor, safePoint } = this.#replica
    task.scan = createRangeScan(command, descriptor, task.ts, safePoint)
    if (task.scan === undefined) this.#reject(task, STALE_EPOCH)
    else this.#requestRead(task, undefined, task.scan.span())
  }

  /** Checks for old locks, then prevents new locks and commits at or below the safe point. */
  #prepareGc(task: Task, safePoint: Timestamp): boolean {
    const conflict = checkLocksBeforeGc(safePoint, this.#replica)
    if (conflict !== undefined) {
      this.#execute(task, conflict)
      return false
    }
    this.#safePoint = laterTs(this.#safePoint, safePoint)
    this.#clock.observeRead(safePoint)
    return true
  }

  #onScanPage(task: Task, rows: readonly VersionRow[], more: boolean): void {
    const scan = must(task.scan, 'only range commands scan')
    scan.add(rows, more)
    if (!scan.done) {
      this.#requestRead(task, undefined, scan.span())
      return
    }
    task.commandKeys = scan.keys().map((key) => keyText(key))
    task.keyTexts = distinct(task.commandKeys)
    if (this.#latches.acquire(task)) this.#evaluate(task)
  }

  #requestRead(task: Task, key: KeyText | undefined, span: VersionSpan): void {
    this.#read += 1
    const read = this.#read
    task.pendingReads += 1
    this.#reads.set(read, { task, key })
    this.#effects.push({ type: 'read', taskId: task.taskId, readId: read, span })
  }

  #reply(task: Task, result: CommandResult): void {
    this.#effects.push({ type: 'answer', taskId: task.taskId, result })
    this.#finish(task)
  }

  /**
   * A rejection means that nothing was written, so a partly applied command is undetermined
   * instead.
   */
  #reject(task: Task, error: RegionError): void {
    const { taskId, resumeIndex } = task
    this.#effects.push(
      resumeIndex === 0 ? { type: 'refuse', taskId, error } : { type: 'undetermined', taskId },
    )
    this.#finish(task)
  }

  /** Removes the task and runs those that waited for its latches. */
  #finish(task: Task): void {
    if (!this.#tasks.delete(task.taskId)) return
    this.#bytes -= task.bytes
    for (const next of this.#latches.release(task)) {
      if (this.#tasks.has(next.taskId)) this.#evaluate(next)
    }
  }
}
