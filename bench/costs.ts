/**
 * The work that a cluster does for an operation. Unlike a rate, it depends little on the machine's
 * other load.
 */

import { readFileSync } from 'node:fs'
import type { Cluster } from './cluster.ts'
import type { NodeProcess } from './node-process.ts'
import { generatedValueBytes } from './rows/data.ts'
import type { Costs } from './rows/row.ts'

const GB = 1e9
/** Every collection of Go is a full one. Node.js reports those of the main thread. */
const FULL_COLLECTIONS =
  /^(?:go_gc_duration_seconds_count|nodejs_gc_duration_seconds_count\{kind="major"\}) (\S+)/gm
const INPUTS = /^plasma_shard_inputs_total\S* (\S+)/gm
/** Plasma counts its synced batches under the first of etcd's names. */
const SYNCS = /^etcd_disk_(?:wal_fsync|backend_commit)_duration_seconds_count (\S+)/gm
const TURNS = /^plasma_shard_turns_total\S* (\S+)/gm

/** Counters that only rise, by name. A process that has just started has none yet. */
type Counters = Map<string, number>

interface MeteredCluster extends Pick<Cluster, 'isPlasma' | 'metrics'> {
  readonly nodes: readonly unknown[]
  readonly processes: readonly Pick<NodeProcess, 'pid' | 'threadMicros' | 'writtenBytes'>[]
}

/**
 * Adds up the work of all rounds of a row, because compactions and collections miss a single round.
 */
export class CostMeter {
  readonly #cluster: MeteredCluster
  readonly #totals: Counters = new Map()
  #before: Counters = new Map()
  #pidsBefore: readonly number[] = []
  #hasLostProcess = false
  #operations = 0

  constructor(cluster: MeteredCluster) {
    this.#cluster = cluster
  }

  /** The scrape comes first here and last in `endRound`, so that its own work is not counted. */
  async startRound(): Promise<void> {
    this.#pidsBefore = this.#pids
    this.#before = new Map([...(await this.#scrape()), ...this.#readProc()])
  }

  async endRound(operations: number): Promise<void> {
    this.#operations += operations
    this.#hasLostProcess ||= this.#pidsBefore.some((pid) => !this.#pids.includes(pid))
    for (const [name, count] of [...this.#readProc(), ...(await this.#scrape())]) {
      this.#totals.set(name, this.#total(name) + count - (this.#before.get(name) ?? 0))
    }
  }

  /**
   * Is undefined if a process has ended during a round, and taken its counts along. For a child of
   * a server, only a counter that has fallen shows that.
   */
  get costs(): Costs | undefined {
    if (this.#hasLostProcess || [...this.#totals.values()].some((total) => total < 0))
      return undefined
    const operations = this.#operations
    const storedBytes = this.#total('values') * this.#cluster.nodes.length
    const threads = [...this.#totals].filter(([name]) => name.startsWith('thread '))
    const hasMetrics = this.#totals.has('turns')
    return {
      busiestThreadMicros: Math.max(0, ...threads.map(([, micros]) => micros)) / operations,
      packets: this.#total('packets') / operations,
      writtenBytes: this.#total('written') / operations,
      ...(hasMetrics && { syncs: this.#total('syncs') / operations }),
      ...(this.#cluster.isPlasma &&
        hasMetrics && {
          turns: this.#total('turns') / operations,
          inputs: this.#total('inputs') / operations,
        }),
      ...(storedBytes > 0 && {
        writeAmplification: this.#total('written') / storedBytes,
        ...(hasMetrics && {
          fullCollectionsPerGB: (this.#total('collections') * GB) / storedBytes,
        }),
      }),
    }
  }

  get #pids(): number[] {
    return this.#cluster.processes.flatMap(({ pid }) => pid ?? [])
  }

  #total(name: string): number {
    return this.#totals.get(name) ?? 0
  }

  #readProc(): Counters {
    const { processes } = this.#cluster
    const threads = processes.flatMap((child) => [...child.threadMicros()])
    return new Map([
      ...threads.map(([id, micros]) => [`thread ${id}`, micros] as const),
      ['written', processes.reduce((sum, child) => sum + child.writtenBytes(), 0)],
      ['packets', loopbackPackets()],
      ['values', generatedValueBytes()],
    ])
  }

  async #scrape(): Promise<Counters> {
    const text = await this.#cluster.metrics()
    if (text === '') return new Map()
    const sumOf = (samples: RegExp): number =>
      [...text.matchAll(samples)].reduce((sum, [, value]) => sum + Number(value), 0)
    return new Map([
      ['collections', sumOf(FULL_COLLECTIONS)],
      ['turns', sumOf(TURNS)],
      ['inputs', sumOf(INPUTS)],
      ['syncs', sumOf(SYNCS)],
    ])
  }
}

/** Of the whole network namespace: also those of the clients, and of other systems at rest. */
const loopbackPackets = (): number =>
  Number(/^\s*lo:\s*\d+\s+(\d+)/m.exec(readFileSync('/proc/net/dev', 'utf8'))?.[1])
