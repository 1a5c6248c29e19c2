/**
 * Reads Chainfire's section of a backup again and again, on any node including stores. Readers are
 * slow, and some stall or go away, so that writes, compactions and faults overtake them.
 */

import { groupRecords } from '../../../src/api/backup/group-section.ts'
import { Status } from '../../../src/rpc/grpc/status.ts'
import type { SimNode } from '../../engine/world/node.ts'
import type { RandomStream } from '../../engine/world/random.ts'
import type { World } from '../../engine/world/world.ts'
import type { Backup } from './history.ts'

const INTERVAL_US = [200_000, 3_000_000] as const
const TIMEOUT_MS = 4000
const LABEL = { node: 'backup', kind: 'client' }

export class BackupReaders {
  /** Those that were read to their end. */
  readonly backups: Backup[] = []
  readonly #world: World
  readonly #random: RandomStream
  #isStopped = false

  constructor(world: World) {
    this.#world = world
    this.#random = world.randomness.stream('backup', '')
  }

  start(): void {
    this.#world.scheduler.after(this.#random.between(...INTERVAL_US), LABEL, () => {
      if (this.#isStopped) return
      this.start()
      const running = this.#world.nodes.filter(({ up, paused }) => up && !paused)
      if (running.length === 0) return
      this.#world.microtasks.requestDrain()
      this.#read(this.#random.pick(running)).catch((error: unknown) => {
        if (!(error instanceof Status)) throw error
      })
    })
  }

  stop(): void {
    this.#isStopped = true
  }

  async #read(node: SimNode): Promise<void> {
    const { microtasks, scheduler } = this.#world
    const number = node.setup.workers
    const shard = node.shards[number]
    if (shard === undefined) return
    const external = microtasks.wrap(shard.external)
    const deps = {
      node: node.name,
      external,
      roster: () => node.files.roster,
      timeoutMs: TIMEOUT_MS,
    }
    const times = { invokeUs: scheduler.nowUs, returnUs: 0 }
    const backup: Backup = {
      node: node.name,
      ...times,
      revision: 0,
      defects: [],
      leases: [],
      pairs: [],
    }
    const records = groupRecords(deps, 'chainfire')
    for (let next = await records.next(); !next.done; next = await records.next()) {
      const record = next.value
      if (record.type === 'leases') backup.leases.push(...record.leases)
      else if (record.type === 'pairs') backup.pairs.push(...record.pairs)
      else if (record.type === 'defect') backup.defects.push(record.state)
      else Object.assign(backup, { revision: record.revision, returnUs: scheduler.nowUs })
      do await this.#sleep()
      while (node.paused)
      // The member is not told, and has to close the cursor by itself.
      if (this.#isStopped || node.shards[number] !== shard || !node.up) return
    }
    this.backups.push(backup)
    this.#world.mark('backup.finished', node.name)
  }

  #sleep(): Promise<void> {
    const random = this.#random
    const delayUs = random.between(1000, random.below(12) === 0 ? 1_500_000 : 20_000)
    return new Promise((resolve) =>
      this.#world.scheduler.after(delayUs, LABEL, () => {
        this.#world.microtasks.requestDrain()
        resolve()
      }),
    )
  }
}
