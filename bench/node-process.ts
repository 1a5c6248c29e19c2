/** A server process, and its resource use according to /proc. */

import { readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { LOOPBACK, type LocalCluster, type LocalNode } from '../src/local/cluster.ts'
import { LocalProcess } from '../src/local/process.ts'
import { diskBytes, memoryBytes } from '../src/local/usage.ts'

const TICKS_PER_SECOND = 100
/** Writing this to `clear_refs` sets the peak resident memory to the current one. See proc(5). */
const RESET_PEAK = '5'

/** A process that is not running uses no CPU and no memory. */
export class NodeProcess {
  /** The client address, as `host:port`. */
  readonly endpoint: string
  /** The address of the HTTP listener, which only Plasma has. */
  readonly http: string
  readonly #cluster: LocalCluster
  readonly #node: LocalNode
  readonly #command: readonly string[]
  readonly #crash = Promise.withResolvers<Error>()
  #child: LocalProcess | undefined

  constructor(cluster: LocalCluster, node: LocalNode, command: readonly string[]) {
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

  start(): void {
    const [program, ...args] = this.#command
    const child = new LocalProcess(program as string, args)
    this.#child = child
    this.#cluster.processes.set(this.#node, child)
    void child.exit.then(({ code, signal }) => {
      if (this.#child !== child) return
      const message = `${this.#node.name} exited with ${code ?? signal}: ${child.lines.at(-1)}`
      this.#crash.resolve(new Error(message))
    })
  }

  async kill(): Promise<void> {
    const child = this.#child
    this.#child = undefined
    await child?.stop('SIGKILL')
  }

  /** User and system time of all threads. */
  cpuSeconds(): number {
    if (!this.isRunning) return 0
    const stat = readFileSync(this.#procFile('stat'), 'utf8')
    const fields = stat.slice(stat.lastIndexOf(')') + 2).split(' ')
    return (Number(fields[11]) + Number(fields[12])) / TICKS_PER_SECOND
  }

  /** The CPU time of each thread, by its ID. */
  threadMicros(): Map<string, number> {
    const micros = new Map<string, number>()
    for (const id of this.isRunning ? readdirSync(this.#procFile('task')) : []) {
      try {
        const nanos = readFileSync(this.#procFile(`task/${id}/schedstat`), 'utf8').split(' ')[0]
        micros.set(id, Number(nanos) / 1000)
      } catch {
        // The thread has exited.
      }
    }
    return micros
  }

  /** Bytes sent to the disk, in whole pages. */
  writtenBytes(): number {
    const io = this.isRunning ? readFileSync(this.#procFile('io'), 'utf8') : ''
    return Number(/^write_bytes: (\d+)/m.exec(io)?.[1] ?? 0)
  }

  /** In bytes. Resident memory includes mapped files, which most systems use. Anonymous memory does not. */
  memory(): { resident: number; anonymous: number; peak: number } {
    const bytes = (field: string): number =>
      this.#child?.isRunning ? memoryBytes(this.#child.pid, field) : 0
    return { resident: bytes('VmRSS'), anonymous: bytes('RssAnon'), peak: bytes('VmHWM') }
  }

  /** Returns the resident bytes, from which the peak now starts. */
  resetPeakMemory(): number {
    if (this.isRunning) writeFileSync(this.#procFile('clear_refs'), RESET_PEAK)
    return this.memory().resident
  }

  diskBytes(): number {
    return diskBytes(this.#node.data)
  }

  #procFile(name: string): string {
    return `/proc/${this.#child?.pid}/${name}`
  }
}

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
