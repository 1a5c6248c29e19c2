/**
 * Turns commands into log entries on a region's leader, like TiKV's transaction scheduler. An
 * evaluator lives for one term. It guarantees that:
 * - Commands on the same key are evaluated in order, each after the previous one is applied. Only
 *   unconditional writes follow each other into the log without that wait, as `evaluate/latches.ts`
 *   explains.
 * - Nothing commits at or below a timestamp that was read, or twice at one timestamp on one key.
 * - A write with an idempotency key takes effect at most once.
 * - A command that waits for a lock holds no latches, and is evaluated again when it wakes.
 *
 * The region actor checks request epochs and carries out the effects: it allocates timestamps,
 * reads rows and proposes entries.
 */

import { must, unreachable } from '../../../base/assert.ts'
import { type Bytes, type KeyText, keyText } from '../../../base/bytes.ts'
import { ChurnMap } from '../../../base/churn-map.ts'
import { containsKey } from './descriptor.ts'
import type { DataEntry, RegionEntry } from './entry.ts'
import { CommitClock, InFlightCommits } from './evaluate/concurrency.ts'
import {
  type Decision,
  type EvalContext,
  NEEDS_TIMESTAMP,
  type Proposal,
  reply,
  VersionLoader,
} from './evaluate/context.ts'
import { Latches } from './evaluate/latches.ts'
import { LockWaits } from './evaluate/lock-waits.ts'
import { Pipelining } from './evaluate/pipelining.ts'
import { checkLocksBeforeGc, createRangeScan, type RangeCommand } from './evaluate/range.ts'
import { dependsOnTime, distinct, keysOf, newTask, type Task } from './evaluate/task.ts'
import {
  evaluateCheckTxnStatus,
  evaluateCommit,
  evaluatePrewrite,
  evaluateRollback,
  evaluateTxnHeartbeat,
} from './evaluate/transaction.ts'
import {
  type LiveVersion,
  VersionCache,
  type VersionCacheBudget,
} from './evaluate/version-cache.ts'
import { checkBlocked, evaluateWrite } from './evaluate/write.ts'
import {
  MAX_RESERVATION_MS,
  MAX_RESERVED_WRITE_BYTES,
  MAX_TASK_BYTES,
  MAX_TASKS,
  MAX_WAITERS_PER_KEY,
  MAX_WRITE_BYTES,
} from './limits.ts'
import { lockInfo } from './lock-table.ts'
import type { RegionReplica } from './replica.ts'
import { RESERVED_NAMESPACE } from './reserved-namespace.ts'
import type { VersionRow, VersionSpan } from './rows.ts'
import { earlierTs, laterTs, MAX_TS, NO_TS, nextTs } from './timestamps.ts'
import type {
  ChangesRequest,
  CommandResult,
  LockWait,
  RegionCommand,
  RegionError,
  RegionQuery,
  Timestamp,
} from './types.ts'

export type EvaluatorEffect =
  /** Read one page and call `onRead`. A task may have several reads in flight. */
  | {
      readonly type: 'read'
      readonly taskId: number
      readonly readId: number
      readonly span: VersionSpan
    }
  /** Allocate a new timestamp and call `onTimestamp`. */
  | { readonly type: 'timestamp'; readonly taskId: number }
  /**
   * Propose the entry at once, in effect order, and later call `onApplied` or `onDropped`. Unless
   * it is dropped, the command may take effect.
   */
  | {
      readonly type: 'propose'
      readonly taskId: number
      readonly entry: RegionEntry
      /** Whether an earlier write of one of its keys is not applied yet. */
      readonly isPipelined: boolean
    }
  | { readonly type: 'reply'; readonly taskId: number; readonly result: CommandResult }
  /** The command had no effect. The actor fills in the regions of an `epoch` error. */
  | { readonly type: 'reject'; readonly taskId: number; readonly error: RegionError }
  /** This leader will not learn the entry's outcome, or the command was only partly applied. */
  | { readonly type: 'undetermined'; readonly taskId: number }
  /** A change in the command's wait for locks. Call `expireWaits` regularly while `hasWaits`. */
  | {
      readonly type: 'lock-wait'
      readonly taskId: number
      readonly event: 'queued' | 'woken' | 'timeout' | 'full'
    }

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
/** Each read holds an iterator and a page of values. */
const MAX_READS_PER_TASK = 16
const DONE = reply({ op: 'done' })
const NOTHING_FREED = { rows: 0, bytes: 0 }

export class Evaluator {
  readonly #replica: RegionReplica
  readonly #cache: VersionCache
  readonly #clock: CommitClock
  readonly #latches = new Latches<Task>()
  readonly #pipelining = new Pipelining()
  /** Tasks that have just received their latches. Empty outside `#evaluateAll`. */
  readonly #ready: Task[] = []
  readonly #waits: LockWaits<Task>
  readonly #inFlight = new InFlightCommits()
  /** Ids of the tasks whose prewrites are proposed but not applied. */
  readonly #pendingPrewrites = new Set<number>()
  readonly #tasks = new ChurnMap<number, Task>()
  readonly #reads = new ChurnMap<number, PendingRead>()
  #effects: EvaluatorEffect[] = []
  #bytes = 0
  #lastReadId = 0
  #frozen = false
  /** The replica's `oldestTs`, or the safe point of a GC command in progress. */
  #safePoint: Timestamp

  /**
   * `initialTs` must be allocated after the election, so that it bounds all reads and commits of
   * earlier leaders.
   */
  constructor(replica: RegionReplica, initialTs: Timestamp, budget: VersionCacheBudget) {
    this.#replica = replica
    this.#cache = new VersionCache(initialTs, budget)
    this.#clock = new CommitClock(initialTs, this.#cache)
    this.#waits = new LockWaits(replica.locks)
    this.#safePoint = replica.oldestTs
  }

  get maxTs(): Timestamp {
    return laterTs(this.#clock.maxReadTs, this.#replica.maxCommitTs)
  }

  get tasks(): number {
    return this.#tasks.size
  }

  /** The number of commands that wait for locks. */
  get lockWaiters(): number {
    return this.#waits.waiters
  }

  /** Whether commands wait for locks, or keys are reserved. */
  get hasWaits(): boolean {
    return !this.#waits.isEmpty
  }

  /**
   * Accepts a command whose epoch has been checked. Task ids must be unique. If
   * `needsTimestamp(command)`, the timestamp must be leased, or allocated after the command
   * arrived.
   */
  submit(taskId: number, command: RegionCommand, ts: Timestamp = NO_TS, wait?: LockWait): void {
    this.#clock.observeIssued(ts)
    const task = newTask(taskId, command, ts, wait, this.#newLoader(command))
    const error = this.#checkAdmission(task)
    if (error !== undefined) {
      this.#effects.push({ type: 'reject', taskId, error })
      return
    }
    this.#tasks.set(taskId, task)
    this.#bytes += task.bytes
    task.canPipeline = this.#pipelining.admit(command)
    if (command.op === 'delete-range' || command.op === 'collect') this.#startScan(task, command)
    else if (this.#latches.acquire(task)) this.#evaluate(task)
  }

  onTimestamp(taskId: number, ts: Timestamp): void {
    this.#clock.observeIssued(ts)
    const task = this.#tasks.get(taskId)
    if (task === undefined || !task.awaitingTimestamp) return
    task.awaitingTimestamp = false
    // A write that can be pipelined keeps its first timestamp, unless that is too old for computing
    // an expiry. It then commits just above the write before it, and leaves the timestamps up to
    // `ts` for the writes behind it.
    if (task.staleTs || !task.canPipeline) task.ts = ts
    task.staleTs = false
    task.timestampCount += 1
    this.#evaluate(task)
  }

  /** Delivers the page for a `read` effect. `more`: the span continues after the last row. */
  onRead(readId: number, rows: readonly VersionRow[], more: boolean): void {
    const pending = this.#reads.get(readId)
    if (pending === undefined) return
    this.#reads.delete(readId)
    const { task, key } = pending
    if (this.#tasks.get(task.taskId) !== task) return
    task.pendingReads -= 1
    if (key === undefined) {
      this.#onScanPage(task, rows, more)
      return
    }
    task.loader.add(key, rows, more)
    this.#loadVersions(task)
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

  /** Ends overdue waits and reservations. Returns the number of reservations. */
  expireWaits(nowMs: number): number {
    const { tasks, reservations } = this.#waits.expire(nowMs)
    for (const task of tasks) {
      task.waitMs = 0
      this.#resume(task, 'timeout')
    }
    return reservations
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

  /**
   * Gives up a command, unless its entry may be in the log, and returns whether it did. The caller
   * must have performed all effects, because a proposal that is still among them counts as being in
   * the log.
   */
  cancel(taskId: number): boolean {
    const task = this.#tasks.get(taskId)
    if (task?.proposal !== undefined) return false
    if (task !== undefined) this.#reject(task, BUSY)
    return true
  }

  /**
   * Call when leadership ends. A task is reported as undetermined if it may be in the log, and is
   * rejected otherwise.
   */
  close(): void {
    this.#frozen = true
    // Raft has not seen the proposals that are still among the effects, and now it never will.
    for (const { type, taskId } of this.#effects) {
      const task = this.#tasks.get(taskId)
      if (type === 'propose' && task !== undefined) task.proposal = undefined
    }
    this.#effects = this.#effects.filter(({ type }) => type !== 'propose')
    for (const { taskId, proposal, resumeIndex } of this.#tasks.values()) {
      const error: RegionError = { reason: 'not-leader', leader: undefined }
      this.#effects.push(
        proposal === undefined && resumeIndex === 0
          ? { type: 'reject', taskId, error }
          : { type: 'undetermined', taskId },
      )
    }
    this.#tasks.clear()
    this.#reads.clear()
    this.#cache.close()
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
   *
   * A read of the latest values is at or after every earlier read. Keys expire by a read's
   * timestamp, so a key that one read has found expired is expired for all later ones.
   */
  beginRead(query: RegionQuery): { readonly readTs: Timestamp; readonly wait: boolean } {
    if (query.op === 'locks') return { readTs: MAX_TS, wait: false }
    const { readTs: requested } = query
    if (requested !== undefined) this.#clock.observeIssued(requested)
    const readTs =
      query.op === 'changes'
        ? this.#feedLimit(query)
        : (requested ?? laterTs(this.maxTs, this.#safePoint))
    this.#clock.observeRead(readTs)
    const lowest = this.#inFlight.lowest()
    // A pending prewrite may get exactly this commit timestamp if the oracle has not issued it yet.
    const ahead = this.#pendingPrewrites.size > 0 && readTs > this.#clock.maxIssuedTs
    return { readTs, wait: ahead || (lowest !== undefined && lowest <= readTs) }
  }

  /**
   * Moves later reads and commits up to a timestamp that the oracle has issued, so that they see
   * the keys expired by then.
   */
  advanceTo(ts: Timestamp): void {
    this.#clock.observeIssued(ts)
    this.#clock.observeRead(ts)
  }

  /**
   * Returns the version of a key that is visible at `readTs`, if it is cached. Version 0 means that
   * the key is absent.
   *
   * The first get of a key that was only written gets no answer. The caller would look the row up
   * by its exact key, which blocks the thread and makes LevelDB compact the files that it passes.
   * That pays only for keys that are read again and again, and most keys of a load are not.
   */
  cachedVersion(key: Bytes, readTs: Timestamp): LiveVersion | undefined {
    const state = this.#cache.get(keyText(key))
    if (state === undefined || state.newestTs > readTs) return undefined
    return state.wasRead || state.live?.version === NO_TS ? state.live : undefined
  }

  /** See `VersionCache.beginFill`. */
  beginFill(key: Bytes): ReturnType<VersionCache['beginFill']> {
    return this.#cache.beginFill(keyText(key))
  }

  /**
   * Runs the waiters that are no longer blocked. Returns and clears the pending effects, in order.
   */
  takeEffects(): readonly EvaluatorEffect[] {
    for (let task = this.#waits.takeRunnable(); task; task = this.#waits.takeRunnable()) {
      this.#resume(task, 'woken')
    }
    const effects = this.#effects
    this.#effects = []
    return effects
  }

  /** Checks the invariants of the latches and the lock wait queues. */
  checkInvariants(): void {
    this.#latches.checkInvariants()
    this.#waits.checkInvariants()
  }

  /**
   * Bypassed transactions were pushed only above the requested timestamp, so the feed cannot
   * resolve beyond it.
   */
  #feedLimit({ readTs, cursor, bypassTxns }: ChangesRequest): Timestamp {
    if (cursor !== undefined) return cursor.until
    return bypassTxns.length > 0
      ? (readTs ?? NO_TS)
      : laterTs(readTs ?? NO_TS, this.maxIssuedCommitTs)
  }

  #checkAdmission({ command, bytes, keyTexts }: Task): RegionError | undefined {
    if (this.#frozen) return NOT_READY
    const { descriptor } = this.#replica
    const isReserved = descriptor.namespace === RESERVED_NAMESPACE.id
    if (bytes > (isReserved ? MAX_RESERVED_WRITE_BYTES : MAX_WRITE_BYTES))
      return { reason: 'too-large' }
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
    else this.#execute(task, this.#decide(task))
  }

  #execute(task: Task, decision: Decision): void {
    switch (decision.type) {
      case 'read':
        this.#loadVersions(task)
        break
      case 'timestamp':
        this.#renewTimestamp(task)
        break
      case 'reply':
        if (decision.result.op === 'locked' && task.waitMs > 0) this.#wait(task)
        else this.#reply(task, decision.result)
        break
      case 'reject':
        this.#reject(task, decision.error)
        break
      case 'propose':
        this.#propose(task, decision)
        break
      default:
        unreachable(decision)
    }
  }

  #decide(task: Task): Decision {
    const { command, commandKeys } = task
    const context = this.#contextFor(task)
    switch (command.op) {
      case 'write':
        if (task.staleTs) return checkBlocked(commandKeys, context) ?? NEEDS_TIMESTAMP
        return evaluateWrite(command, commandKeys, context)
      case 'prewrite':
        return evaluatePrewrite(command, commandKeys, context)
      case 'commit':
        return evaluateCommit(command, commandKeys, context, task.resumeIndex)
      case 'rollback':
        return evaluateRollback(command, commandKeys, context)
      case 'check-txn':
        return evaluateCheckTxnStatus(command, commandKeys[0] as KeyText, context)
      case 'txn-heartbeat':
        return evaluateTxnHeartbeat(command, commandKeys[0] as KeyText, context)
      case 'reserve':
        return checkBlocked(commandKeys, context) ?? this.#reserve(task, command.holdMs)
      case 'release':
        this.#waits.release(command.owner, commandKeys)
        return DONE
      case 'await-unlock': {
        const lock = context.locks.get(commandKeys[0] as KeyText)
        if (lock?.startTs !== command.startTs) return DONE
        return reply({ op: 'locked', locks: [lockInfo(lock)] })
      }
      case 'delete-range':
      case 'collect':
        return must(task.scan, 'a range command is evaluated after its scan').evaluate(
          commandKeys,
          context,
        )
    }
  }

  #contextFor(task: Task): EvalContext {
    return {
      locks: this.#replica.locks,
      sessions: this.#replica.sessions,
      loader: task.loader,
      ts: task.ts,
      safePoint: this.#safePoint,
      maxReadTs: this.#clock.maxReadTs,
      chooseCommitTs: (keyTexts, atLeast) => {
        const abovePipeline = nextTs(this.#latches.pipelineTs(keyTexts))
        return this.#clock.chooseCommitTs(task.ts, keyTexts, laterTs(atLeast, abovePipeline))
      },
      observeRead: (ts) => this.#clock.observeRead(ts),
      mustYield: (text) => this.#waits.mustYield(text, task.priority),
    }
  }

  #reserve(task: Task, holdMs: number): Decision {
    const reserved = this.#waits.reserve(task, Math.min(holdMs, MAX_RESERVATION_MS))
    return reserved ? DONE : { type: 'reject', error: BUSY }
  }

  #wait(task: Task): void {
    const queued = this.#waits.add(task)
    this.#effects.push({
      type: 'lock-wait',
      taskId: task.taskId,
      event: queued ? 'queued' : 'full',
    })
    if (queued) this.#evaluateAll(this.#latches.release(task))
    else this.#reject(task, BUSY)
  }

  #resume(task: Task, event: 'woken' | 'timeout'): void {
    if (!this.#tasks.has(task.taskId)) return
    this.#effects.push({ type: 'lock-wait', taskId: task.taskId, event })
    // Without its latches, the versions that the task had loaded may have changed.
    task.loader = this.#newLoader(task.command)
    task.staleTs = dependsOnTime(task.command)
    // While the task waited, a newer write of its session may have overtaken it, with an
    // `ackedBelow` that rules the task out. The task must then wait until that write is applied, so
    // decide again whether it can be pipelined.
    if (task.canPipeline) {
      this.#pipelining.remove(task.command)
      task.canPipeline = this.#pipelining.admit(task.command)
    }
    if (this.#latches.acquire(task)) this.#evaluate(task)
  }

  #renewTimestamp(task: Task): void {
    if (task.timestampCount >= MAX_TIMESTAMP_RETRIES) {
      this.#reject(task, BUSY)
      return
    }
    task.awaitingTimestamp = true
    this.#effects.push({ type: 'timestamp', taskId: task.taskId })
  }

  #propose(task: Task, proposal: Proposal): void {
    const { taskId } = task
    const { writes, commitTs, sessionResults = [], freed, found, safePoint, watermarks } = proposal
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
      ...(found && { found }),
      ...(watermarks && { watermarks }),
    }
    const isPipelined = task.canPipeline && this.#latches.pipelineTs(task.keyTexts) !== NO_TS
    this.#effects.push({ type: 'propose', taskId, entry, isPipelined })
    if (task.canPipeline)
      this.#evaluateAll(
        this.#latches.enterPipeline(task, must(commitTs, 'a write has a commit timestamp')),
      )
  }

  #startScan(task: Task, command: RangeCommand): void {
    if (command.op === 'collect' && !this.#prepareGc(task, command.safePoint)) return
    task.scan = createRangeScan(command, task.ts, this.#replica)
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

  #newLoader(command: RegionCommand): VersionLoader {
    return new VersionLoader(this.#cache, 'startTs' in command ? command.startTs : undefined)
  }

  #loadVersions(task: Task): void {
    const requests = task.loader.takeRequests(MAX_READS_PER_TASK - task.pendingReads)
    for (const { text, span } of requests) this.#requestRead(task, text, span)
  }

  #requestRead(task: Task, key: KeyText | undefined, span: VersionSpan): void {
    this.#lastReadId += 1
    const readId = this.#lastReadId
    task.pendingReads += 1
    this.#reads.set(readId, { task, key })
    this.#effects.push({ type: 'read', taskId: task.taskId, readId, span })
  }

  #reply(task: Task, result: CommandResult): void {
    this.#effects.push({ type: 'reply', taskId: task.taskId, result })
    if (task.command.op === 'prewrite' && result.op !== 'locked') {
      this.#waits.release(task.priority, task.keyTexts)
    }
    this.#finish(task)
  }

  /**
   * A rejection means that nothing was written, so a partly applied command is undetermined
   * instead.
   */
  #reject(task: Task, error: RegionError): void {
    const { taskId, resumeIndex } = task
    this.#effects.push(
      resumeIndex === 0 ? { type: 'reject', taskId, error } : { type: 'undetermined', taskId },
    )
    this.#finish(task)
  }

  /** Removes the task and runs those that waited for its latches. */
  #finish(task: Task): void {
    if (!this.#tasks.delete(task.taskId)) return
    this.#bytes -= task.bytes
    if (task.canPipeline) this.#pipelining.remove(task.command)
    this.#waits.onFinished(task)
    this.#evaluateAll(this.#latches.release(task))
  }

  /** Evaluates tasks that have just received their latches. */
  #evaluateAll(tasks: readonly Task[]): void {
    const nested = this.#ready.length > 0
    for (const next of tasks) this.#ready.push(next)
    // Only the outermost call evaluates, because a chain of tasks can be longer than the stack.
    if (nested || this.#ready.length === 0) return
    for (const next of this.#ready) {
      if (this.#tasks.has(next.taskId)) this.#evaluate(next)
    }
    this.#ready.length = 0
  }
}
