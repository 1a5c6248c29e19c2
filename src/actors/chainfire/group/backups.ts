/**
 * Serves the group's state at one revision to backups, one page per request: first the leases, then
 * the live pairs in the order of their rows. Only that revision is pinned, so compactions up to it
 * proceed meanwhile. They delete and rewrite rows, but never move a version to another row.
 */

import type { KeyValue, KvBackup, LeaseRecord } from '../../../core/chainfire/kv/types.ts'
import type { RevisionId } from '../../../core/chainfire/mvcc/key-index.ts'
import type { SenderOf } from '../../../runtime/index.ts'
import { type KeyRange, type Row, rangeAfter } from '../../../storage/store.ts'
import { readRevisions } from '../rows.ts'
import type { BackupPage, GroupHandlers, GroupProtocol } from './protocol.ts'
import type { Replica } from './replica.ts'

interface Cursor {
  readonly backup: KvBackup
  /** Undefined once all leases have been sent. */
  leases: Iterator<LeaseRecord> | undefined
  readonly sentLeases: Set<bigint>
  unread: KeyRange
  lastRead: RevisionId
  /** Set while a page is being read. */
  caller: SenderOf<GroupProtocol, 'backup-page'> | undefined
  deadlineMs: number
}

/** API servers limit their backups. This bounds the cursors that crashed ones have left behind. */
const MAX_CURSORS = 16

export class Backups {
  readonly #replica: Replica
  readonly #cursors = new Map<string, Cursor>()
  #lastCursor = 0

  constructor(replica: Replica) {
    this.#replica = replica
  }

  readonly handlers: GroupHandlers<'open-backup' | 'backup-page' | 'close-backup'> = {
    'open-backup': ({ stale }, caller) => {
      if (stale) {
        if (this.#replica.raftPeer.intact) this.#open(caller)
        else caller.rejectNow('no-leader')
        return
      }
      const deadlineMs = this.#replica.deadlineMs()
      this.#replica.raftPeer.readIndex({
        deadlineMs,
        canRetry: () => true,
        onReady: () => this.#open(caller),
        onFailure: () => caller.rejectNow(this.#replica.timeoutReason(deadlineMs)),
      })
    },
    'backup-page': ({ cursor: id }, caller) => {
      const cursor = this.#cursors.get(id)
      if (cursor === undefined || cursor.caller !== undefined) {
        caller.rejectNow('timeout')
        return
      }
      if (this.#replica.isFenced) {
        caller.rejectNow('corrupt')
        return
      }
      cursor.caller = caller
      cursor.deadlineMs = this.#idleDeadlineMs()
      if (cursor.leases === undefined) this.#readPairs(id, cursor)
      else this.#reply(cursor, { type: 'leases', leases: this.#takeLeases(cursor, cursor.leases) })
    },
    'close-backup': ({ cursor }) => this.#close(cursor),
  }

  get size(): number {
    return this.#cursors.size
  }

  /** Closes the cursors that their callers have abandoned. */
  expire(nowMs: number): void {
    for (const [id, { deadlineMs }] of this.#cursors) if (deadlineMs <= nowMs) this.#close(id)
  }

  /** Call it before a snapshot replaces the store. */
  abort(): void {
    this.expire(Number.POSITIVE_INFINITY)
  }

  #open(caller: SenderOf<GroupProtocol, 'open-backup'>): void {
    const { context, raftPeer, isFenced, kv, revisions } = this.#replica
    if (isFenced || this.#cursors.size >= MAX_CURSORS) {
      caller.rejectNow(isFenced ? 'corrupt' : 'overloaded')
      return
    }
    const backup = kv.backup()
    const id = `${context.generation}.${++this.#lastCursor}`
    this.#cursors.set(id, {
      backup,
      leases: backup.leases[Symbol.iterator](),
      sentLeases: new Set(),
      unread: revisions.range(0, backup.revision),
      lastRead: { main: 0, sub: 0 },
      caller: undefined,
      deadlineMs: this.#idleDeadlineMs(),
    })
    raftPeer.keepTicking()
    const { keyCount: keys, isImporting } = kv
    caller.replyNow({ cursor: id, revision: backup.revision, keys, isImporting })
  }

  #close(id: string): void {
    const cursor = this.#cursors.get(id)
    this.#cursors.delete(id)
    cursor?.backup.release()
    cursor?.caller?.rejectNow('timeout')
  }

  #idleDeadlineMs(): number {
    return this.#replica.context.nowMs + this.#replica.options.limits.backupIdleMs
  }

  #takeLeases(cursor: Cursor, records: Iterator<LeaseRecord>): LeaseRecord[] {
    const { pagePairs, pageBytes } = this.#replica.options.limits
    const leases: LeaseRecord[] = []
    for (let visited = 0, bytes = 0; visited < pagePairs && bytes < pageBytes; visited++) {
      const { done, value: lease } = records.next()
      if (done) {
        cursor.leases = undefined
        cursor.sentLeases.clear()
        break
      }
      if (!cursor.sentLeases.has(lease.id)) leases.push(lease)
      cursor.sentLeases.add(lease.id)
      bytes += lease.owner.length
    }
    return leases
  }

  #readPairs(id: string, cursor: Cursor): void {
    const { context, revisions, options } = this.#replica
    const { pagePairs, pageBytes } = options.limits
    const limit = { rows: revisions.rowsFor(cursor.lastRead, pagePairs), bytes: pageBytes }
    context.scan(cursor.unread, limit, ({ rows, more }) => {
      if (!this.#cursors.has(id)) return
      cursor.unread = rangeAfter(cursor.unread, rows)
      this.#reply(cursor, { type: 'pairs', pairs: this.#livePairs(cursor, rows), more })
      if (!more) this.#close(id)
    })
  }

  #livePairs(cursor: Cursor, rows: readonly Row[]): KeyValue[] {
    const { context, keys, kv } = this.#replica
    if (kv.compactRevision > cursor.backup.revision) context.mark('backup.revision-compacted')
    const pairs: KeyValue[] = []
    for (const row of rows) {
      for (const version of readRevisions(keys, ...row)) {
        if (version.kv !== undefined && cursor.backup.contains(version)) pairs.push(version.kv)
        cursor.lastRead = version.revisionId
      }
    }
    return pairs
  }

  #reply(cursor: Cursor, page: BackupPage): void {
    cursor.caller?.replyNow({ page, appliedIndex: this.#replica.kv.appliedIndex })
    cursor.caller = undefined
  }
}
