/** A server process with its children, and their resource use according to /proc. */

import { globSync, writeFileSync } from 'node:fs'
import { LOOPBACK, type LocalCluster, type LocalNode } from '../src/local/cluster.ts'
import { LocalProcess } from '../src/local/process.ts'
import { diskBytes, memoryBytes, processTree, procFile } from '../src/local/usage.ts'

const TICKS_PER_SECOND = 100
/** Writing this to `clear_refs` sets the peak resident memory to the current one. See proc(5). */
const RESET_PEAK = '5'

/** A process that is not running uses no memory, and no further CPU time. */
export class NodeProcess {
  readonly name: string
  /** The client address, as `host:port`. */
  readonly endpoint: string
  /** The address of the HTTP listener, which only Plasma has. */
  readonly http: string
  readonly #cluster: LocalCluster
  readonly #node: LocalNode
  readonly #command: readonly string[]
  readonly #crash = Promise.withResolvers<Error>()
  #child: LocalProcess | undefined
  #mayExit = false
  /** The CPU time of this node's processes before the current one. */
  #earlierCpuSeconds = 0
  /** The highest result of `cpuSeconds`, which stands in for a process that has ended. */
  #lastCpuSeconds = 0

  constructor(cluster: LocalCluster, node: LocalNode, command: readonly string[]) {
    this.name = node.name
    this.endpoint = node.endpoint
    this.http = node.http
    this.#cluster = cluster
    this.#node = node
    this.#command = command
  }

  /** Resolves if the process ends by itself. */
  get crashed(): Promise<Error> {
    return this.#crash.promise
  }

  get isRunning(): boolean {
    return this.#child?.isRunning === true
  }

  /** Is undefined while the node is not running. */
  get pid(): number | undefined {
    return this.#child?.isRunning ? this.#child.pid : undefined
  }

  start(): void {
    this.#earlierCpuSeconds = this.#lastCpuSeconds
    const [program, ...args] = this.#command
    const child = new LocalProcess(program as string, args)
    this.#child = child
    this.#cluster.processes.set(this.#node, child)
    void child.exit.then(({ code, signal }) => {
      if (this.#child !== child || this.#mayExit) return
      const message = `${this.#node.name} exited with ${code ?? signal}: ${child.lines.at(-1)}`
      this.#crash.resolve(new Error(message))
    })
  }

  /** Call it before the node is removed from its cluster, which makes it exit. */
  mayExit(): void {
    this.#mayExit = true
  }

  async kill(): Promise<void> {
    const child = this.#child
    this.#lastCpuSeconds = this.cpuSeconds()
    this.#child = undefined
    await child?.stop('SIGKILL')
  }

  /** User and system time of all threads, and of all children, including those that have exited. */
  cpuSeconds(): number {
    const times = this.#read('stat').flatMap((stat) =>
      stat
        .slice(stat.lastIndexOf(')') + 2)
        .split(' ')
        .slice(11, 15),
    )
    const seconds = this.#earlierCpuSeconds + sum(times) / TICKS_PER_SECOND
    this.#lastCpuSeconds = Math.max(this.#lastCpuSeconds, seconds)
    return this.#lastCpuSeconds
  }

  /** The CPU time of each thread, by its ID. */
  threadMicros(): Map<string, number> {
    const micros = new Map<string, number>()
    for (const pid of this.#pids) {
      for (const task of globSync('task/*', { cwd: `/proc/${pid}` }))
        micros.set(task, Number(procFile(pid, `${task}/schedstat`).split(' ')[0]) / 1000)
    }
    return micros
  }

  /** Bytes sent to the disk, in whole pages. */
  writtenBytes(): number {
    return sum(this.#read('io').map((io) => /^write_bytes: (\d+)/m.exec(io)?.[1] ?? '0'))
  }

  /**
   * In bytes. Resident memory includes mapped files, which most systems use. Anonymous memory does
   * not.
   */
  memory(): { resident: number; anonymous: number; peak: number } {
    const bytes = (field: string): number =>
      this.#child?.isRunning ? memoryBytes(this.#child.pid, field) : 0
    return { resident: bytes('VmRSS'), anonymous: bytes('RssAnon'), peak: bytes('VmHWM') }
  }

  /** Returns the resident bytes, from which the peak now starts. */
  resetPeakMemory(): number {
    for (const pid of this.#pids) {
      try {
        writeFileSync(`/proc/${pid}/clear_refs`, RESET_PEAK)
      } catch {
        // It has exited.
      }
    }
    return this.memory().resident
  }

  diskBytes(): number {
    return diskBytes(this.#node.data)
  }

  get #pids(): number[] {
    return this.#child?.isRunning ? processTree(this.#child.pid) : []
  }

  #read(name: string): string[] {
    return this.#pids.map((pid) => procFile(pid, name))
  }
}

const sum = (numbers: readonly string[]): number =>
  numbers.reduce((total, each) => total + Number(each), 0)

/** Runs etcd in the place of a node. */
export function etcdArguments(node: LocalNode, members: readonly LocalNode[]): string[] {
  const peerUrl = ({ linkPort }: LocalNode): string => `http://${LOOPBACK}:${linkPort}`
  return [
    `--name=${node.name}`,
    `--data-dir=${node.data}`,
    `--listen-client-urls=http://${node.endpoint}`,
    `--advertise-client-urls=http://${node.endpoint}`,
    `--listen-peer-urls=${peerUrl(node)}`,
    `--initial-advertise-peer-urls=${peerUrl(node)}`,
    `--initial-cluster=${members.map((member) => `${member.name}=${peerUrl(member)}`)}`,
  ]
}
