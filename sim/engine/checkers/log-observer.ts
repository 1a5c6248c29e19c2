/**
 * Observes one group's Raft logs as they become durable. Checks that entries with the same index
 * and term are identical on all disks, and that a disk's term and vote never regress.
 */

import type { Bytes } from '../../../src/base/bytes.ts'
import type { Entry } from '../../../src/core/raft/types.ts'
import type { GroupKeys } from '../../../src/storage/keyspace.ts'
import type { LogOp } from '../../../src/storage/raft-log.ts'
import type { TermAndVote } from '../../../src/storage/raft-state.ts'
import type { StoreOp } from '../../../src/storage/store.ts'
import type { Violation } from '../report.ts'
import { readBase, readHardState } from '../world/decoders.ts'
import { sameBytes } from './keys.ts'

/** The log on one disk. */
interface DiskLog {
  hardState: TermAndVote | undefined
  base?: number
  /** Index of the last durable entry. */
  lastEntry: number
}

export class LogObserver {
  /** Called for each entry when the first disk stores it. */
  onEntry: (entry: Entry) => void = () => {}
  readonly #keys: GroupKeys
  readonly #violations: Violation[]
  readonly #entries = new Map<string, { readonly entry: Entry; readonly disk: string }>()
  readonly #disks = new Map<string, DiskLog>()
  readonly #destroyed = new Map<string, DiskLog>()

  constructor(keys: GroupKeys, violations: Violation[]) {
    this.#keys = keys
    this.#violations = violations
  }

  /** A destroyed peer keeps its last index, because its acknowledgements may still be in flight. */
  lastEntryOn(disk: string): number {
    return (this.#disks.get(disk) ?? this.#destroyed.get(disk))?.lastEntry ?? 0
  }

  /**
   * Keeps the last index, because acknowledgements sent before the wipe may still be in flight and
   * are valid.
   */
  onWipe(disk: string): void {
    const { lastEntry } = this.#log(disk)
    this.#disks.set(disk, { hardState: undefined, lastEntry })
  }

  /**
   * Observes a durable write to one of the group's rows. Deleting the hard state destroys the peer.
   */
  onDurable(disk: string, op: StoreOp, atUs: number): void {
    const rowType = String.fromCharCode(op.key[this.#keys.suffixOffset - 1] as number)
    if (op.type === 'delete') {
      const log = this.#disks.get(disk)
      if (rowType !== 'h' || log === undefined) return
      this.#destroyed.set(disk, log)
      this.#disks.delete(disk)
      return
    }
    const log = this.#log(disk)
    if (rowType === 'c') this.#checkBase(disk, log, readBase(this.#keys, op.value).index, atUs)
    else if (rowType === 'h') this.#checkHardState(disk, log, op.value, atUs)
  }

  /** A log that is removed whole keeps its last index, as after a wipe. */
  onLogDurable(disk: string, op: LogOp, atUs: number): void {
    if (op.type === 'compact' || (op.type === 'truncate' && op.index === 0)) return
    const log = this.#log(disk)
    if (op.type === 'truncate') log.lastEntry = Math.min(log.lastEntry, op.index - 1)
    else {
      for (const entry of op.entries) {
        log.lastEntry = Math.max(log.lastEntry, entry.index)
        this.#checkEntry(disk, entry, atUs)
      }
    }
  }

  #checkBase(disk: string, log: DiskLog, index: number, atUs: number): void {
    if (index < (log.base ?? 0)) {
      const message = `${disk}: the base of its log went back from ${log.base} to ${index}`
      this.#report('raft', message, atUs)
    }
    log.base = index
    log.lastEntry = Math.max(log.lastEntry, index)
  }

  #checkEntry(disk: string, entry: Entry, atUs: number): void {
    const { index, term } = entry
    const name = `${index}.${term}`
    const seen = this.#entries.get(name)
    if (seen === undefined) {
      this.#entries.set(name, { entry, disk })
      this.onEntry(entry)
    } else if (seen.entry.kind !== entry.kind || !sameBytes(seen.entry.data, entry.data)) {
      const message = `entry ${index} of term ${term} differs between ${disk} and ${seen.disk}`
      this.#report('raft.log-matching', message, atUs)
    }
  }

  #checkHardState(disk: string, log: DiskLog, value: Bytes, atUs: number): void {
    const now = readHardState(this.#keys, value)
    const before = log.hardState
    log.hardState = now
    if (before === undefined) return
    if (now.term < before.term) {
      this.#report(
        'raft.term-kept',
        `the term on ${disk} regressed from ${before.term} to ${now.term}`,
        atUs,
      )
    }
    const changed = before.vote !== undefined && now.vote !== before.vote
    if (now.term === before.term && changed) {
      const message = `${disk} voted for both ${before.vote} and ${now.vote} in term ${now.term}`
      this.#report('raft.vote-kept', message, atUs)
    }
  }

  #log(disk: string): DiskLog {
    let log = this.#disks.get(disk)
    if (log === undefined) {
      log = { hardState: undefined, lastEntry: 0 }
      this.#disks.set(disk, log)
    }
    return log
  }

  #report(invariant: string, message: string, atUs: number): void {
    this.#violations.push({ invariant, message, atUs })
  }
}
