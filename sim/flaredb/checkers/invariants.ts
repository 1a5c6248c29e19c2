/** All that is watched of FlareDB while a run goes on. */

import type { Shard } from '../../../src/runtime/shard.ts'
import type { StoreOp } from '../../../src/storage/store.ts'
import type { Finding } from '../../engine/checkers/violation.ts'
import { EventualTruth } from './eventual-observer.ts'
import { RegionsAtWork, type WatchedNode } from './running-regions.ts'
import { RegionsOnDisk } from './stored-regions.ts'
import { Truth } from './version-observer.ts'

export class FlareCheck {
  readonly truth = new Truth()
  readonly eventual: EventualTruth
  readonly disks = new RegionsOnDisk()
  readonly atWork = new RegionsAtWork(this.disks)

  /** `wallMs`: what a node believes the date to be. */
  constructor(wallMs: (node: string) => number) {
    this.eventual = new EventualTruth(wallMs)
  }

  get findings(): readonly Finding[] {
    const { truth, eventual, disks, atWork } = this
    return [...truth.findings, ...eventual.findings, ...disks.findings, ...atWork.findings]
  }

  get broken(): boolean {
    return [this.truth, this.eventual, this.disks, this.atWork].some(
      ({ findings }) => findings.length > 0,
    )
  }

  landed(disk: string, ops: readonly StoreOp[], atUs: number): void {
    for (const op of ops) {
      this.truth.landed(disk, op, atUs)
      this.eventual.landed(disk, op, atUs)
    }
    this.disks.landed(disk, ops, atUs)
  }

  look(node: WatchedNode, shard: Shard, nowUs: number): void {
    this.atWork.look(node, shard, nowUs)
  }
}
