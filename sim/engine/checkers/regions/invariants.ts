/** The FlareDB checkers that run continuously during a simulation. */

import type { Shard } from '../../../../src/runtime/shard.ts'
import type { StoreOp } from '../../../../src/storage/store.ts'
import type { Violation } from '../../report.ts'
import type { OnMark } from '../raft-situations.ts'
import { EventualObserver } from './eventual-observer.ts'
import { type ObservedNode, RunningRegionChecker } from './running-regions.ts'
import { StoredRegionChecker } from './stored-regions.ts'
import { VersionObserver } from './version-observer.ts'

export class FlareInvariants {
  readonly versions = new VersionObserver()
  readonly eventual: EventualObserver
  readonly disks = new StoredRegionChecker()
  readonly running: RunningRegionChecker
  /**
   * False after a restore or a forced recovery, which break the invariants of regions and their
   * logs on purpose.
   */
  followsRegions = true

  /** @param wallMs Returns a node's current view of the wall clock. */
  constructor(wallMs: (node: string) => number, onMark: OnMark) {
    this.running = new RunningRegionChecker(this.disks, onMark)
    this.eventual = new EventualObserver(wallMs)
  }

  get violations(): readonly Violation[] {
    const { versions, eventual, disks, running } = this
    return [
      ...versions.violations,
      ...eventual.violations,
      ...disks.violations,
      ...running.violations,
    ]
  }

  get hasViolation(): boolean {
    const { versions, eventual, disks, running } = this
    return (
      versions.violations.length +
        eventual.violations.length +
        disks.violations.length +
        running.violations.length >
      0
    )
  }

  /** From now on, only the versions of keys are observed. */
  stopFollowingRegions(): void {
    this.followsRegions = false
    this.eventual.onWipe()
  }

  onDurable(disk: string, ops: readonly StoreOp[], atUs: number): void {
    for (const op of ops) {
      this.versions.onDurable(disk, op, atUs)
      this.eventual.onDurable(disk, op, atUs)
    }
    if (this.followsRegions) this.disks.onDurable(disk, ops, atUs)
  }

  /**
   * A region writes its committed versions lazily. If a crash loses them, it applies its log again,
   * unless its namespace is dropped first. So this may be the last chance to see them.
   */
  onCrash(node: string, shard: Shard, atUs: number): void {
    for (const op of shard.inspectUnwritten()) this.versions.onDurable(node, op, atUs)
  }

  check(node: ObservedNode, shard: Shard, nowUs: number): void {
    if (this.followsRegions) this.running.check(node, shard, nowUs)
  }
}
