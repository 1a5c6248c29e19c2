/** One node of a real run: its process, and the faults that are injected through `debug.faults`. */

import { rmSync } from 'node:fs'
import { setTimeout as sleep } from 'node:timers/promises'
import { connect, type PlasmaClient } from '../../src/client/connect.ts'
import { connect as connectFlare, type FlareClient } from '../../src/client/flaredb/index.ts'
import type { LocalCluster, LocalNode } from '../../src/local/cluster.ts'
import {
  type Exit,
  type LocalProcess,
  nodeArguments,
  startPlasma,
} from '../../src/local/process.ts'
import { CALL_TIMEOUT_MS } from '../clients/timeout.ts'

const STOP_TIMEOUT_MS = 30_000
const RESTART_MS = 2000

/** The fields of a log record that the run uses. */
export interface LogRecord {
  readonly msg?: string
  readonly actor?: string
  readonly role?: string
  readonly term?: number
  readonly stack?: string
}

/** What a node's process starts from. */
export interface NodeFiles extends Pick<LocalNode, 'file' | 'data'> {
  /** The ticket that the process itself redeems at its first start. */
  readonly ticket?: string
}

/**
 * The program that the nodes of a real run execute. It logs `ready`, and serves `/debug/faults` on
 * the node's HTTP port.
 */
export interface NodeProgram {
  writeConfig(cluster: LocalCluster, node: LocalNode): void
  /** `rejoin` is set for the first start after the node's disk was wiped. */
  start(node: LocalNode, files: NodeFiles, rejoin: boolean): LocalProcess
  /**
   * The keys among which a `throw` step looks for its actor. Default: those of Plasma's own actors.
   */
  readonly actorKeys?: readonly string[]
  readonly onLine?: ((node: string, line: string) => void) | undefined
}

/** Runs `plasma node`, with the config overrides that `setsOf` returns. */
export const plasmaProgram = (
  setsOf: (node: string) => readonly string[],
  access: 'open' | 'iam' = 'open',
): NodeProgram => ({
  writeConfig: (cluster, node) => cluster.writeConfig(node, `access: ${access}\n`),
  start: ({ name }, { file }, rejoin) =>
    startPlasma([...nodeArguments(file, setsOf(name)), ...(rejoin ? ['--rejoin'] : [])]),
})

interface NodeDeps {
  readonly cluster: LocalCluster
  readonly program: NodeProgram
  onLog(node: RealNode, record: LogRecord): void
  /** The process exited although no step explains it. */
  onFailure(message: string): void
}

interface Running {
  readonly child: LocalProcess
  isReady: boolean
  isPaused: boolean
  /** The last signal that a step has sent to end the process. */
  endedBy?: 'SIGKILL' | 'SIGTERM'
  /** Resolves when the process is ready or has exited. */
  readonly started: Promise<void>
  /** Fault requests are sent one at a time, so that they arrive in order. */
  requests: Promise<unknown>
}

type FaultRequest = readonly [name: string, body: object]

export class RealNode {
  readonly name: string
  readonly local: LocalNode
  /** Connects to this node only. */
  readonly client: PlasmaClient
  readonly flare: FlareClient
  /** Undefined until the node has joined, and once it is lost for good. */
  files: NodeFiles | undefined
  /** Undefined unless it is a member. A node that is being removed may exit at any time. */
  role: string | undefined
  /**
   * It is set while the process redeems a ticket, and from the moment that a member is asked to
   * leave. In both cases, the process may exit without that being a failure.
   */
  transition: 'joining' | 'leaving' | undefined
  /** The Unix time at which its latest process was started. */
  startedMs = 0
  readonly #deps: NodeDeps
  /** A process forgets its faults, so they are injected again after a restart. */
  readonly #lasting = new Map<string, FaultRequest>()
  #running: Running | undefined
  #wiped: { rejoin: boolean } | undefined

  constructor(local: LocalNode, deps: NodeDeps) {
    this.name = local.name
    this.local = local
    const options = { endpoints: [local.endpoint], timeoutMs: CALL_TIMEOUT_MS }
    this.client = connect(options)
    this.flare = connectFlare(options)
    this.#deps = deps
  }

  get isUp(): boolean {
    return this.#running !== undefined
  }

  /** A paused node still accepts connections. */
  get isListening(): boolean {
    return this.#running?.isReady === true
  }

  get isPaused(): boolean {
    return this.#running?.isPaused === true
  }

  get #mayExit(): boolean {
    return this.role === undefined || this.transition !== undefined
  }

  get hasFaults(): boolean {
    return this.#lasting.size > 0
  }

  /** Resolves when the process is ready, has exited or has timed out. */
  start(): Promise<void> {
    if (this.#running || !this.files) return this.#running?.started ?? Promise.resolve()
    const { cluster, program, onLog } = this.#deps
    const child = program.start(this.local, this.files, this.#wiped?.rejoin === true)
    this.startedMs = Date.now()
    cluster.processes.set(this.local, child)
    const started = child.waitUntilReady().catch(() => {})
    const running: Running = { child, isReady: false, isPaused: false, started, requests: started }
    this.#running = running
    child.onLine((line) => {
      program.onLine?.(this.name, line)
      const record = parseRecord(line)
      onLog(this, record)
      if (record.msg === 'ready') running.isReady = true
    })
    for (const request of this.#lasting.values()) this.inject(request).catch(() => {})
    void child.exit.then((exit) => {
      this.#running = undefined
      if (!running.endedBy) this.#onUnplannedExit(exit, child.lines)
    })
    return started
  }

  #onUnplannedExit({ code, signal }: Exit, recent: readonly string[]): void {
    if (this.#mayExit) return
    if (this.#wiped?.rejoin === false) {
      // As the exit message tells the operator to.
      this.#wiped.rejoin = true
      setTimeout(() => void this.start(), RESTART_MS).unref()
      return
    }
    this.#deps.onFailure(
      [`${this.name} exited with ${signal ?? `code ${code}`}:`, ...recent].join('\n    '),
    )
  }

  /** The signal is sent before this returns. Resolves when the process has exited. */
  async end(signal: 'SIGKILL' | 'SIGTERM'): Promise<void> {
    const running = this.#running
    if (running === undefined) return
    running.endedBy = signal
    const exit = await running.child.stop(signal, STOP_TIMEOUT_MS)
    if (running.endedBy === 'SIGTERM' && exit.signal === 'SIGKILL' && !running.isPaused)
      this.#deps.onFailure(`${this.name} did not stop after SIGTERM`)
  }

  /** Kills the process, deletes its data, and never starts it again. */
  async lose(): Promise<void> {
    const { files } = this
    this.files = undefined
    await this.end('SIGKILL')
    if (files) rmSync(files.data, { recursive: true, force: true })
  }

  /** Returns a function that resumes the same process. */
  pause(): () => void {
    const running = this.#running
    const setPaused = (isPaused: boolean): void => {
      if (running === undefined) return
      running.isPaused = isPaused
      running.child.kill(isPaused ? 'SIGSTOP' : 'SIGCONT')
    }
    setPaused(true)
    return () => setPaused(false)
  }

  async wipe(rejoin: boolean): Promise<void> {
    await this.end('SIGKILL')
    if (this.files) rmSync(this.files.data, { recursive: true, force: true })
    this.#wiped = { rejoin }
  }

  /** `--rejoin` is for one start only. */
  onVoter(): void {
    this.#wiped = undefined
  }

  /** Starts a fault that outlasts restarts, and returns a function that ends it. */
  hold(key: string, start: FaultRequest, end: FaultRequest): () => Promise<void> {
    this.#lasting.set(key, start)
    const send = (request: FaultRequest): Promise<void> => {
      const running = this.#running
      return this.inject(request).catch((error: Error) => {
        if (running?.isReady && !running.endedBy && !this.#mayExit && !this.#wiped) {
          this.#deps.onFailure(`${this.name} did not accept ${request[0]}: ${error.message}`)
        }
      })
    }
    void send(start)
    return () => {
      this.#lasting.delete(key)
      return send(end)
    }
  }

  /**
   * Resolves when the node has answered all requests to inject a fault. It does not wait for a node
   * that is paused or not listening, because that node cannot answer.
   */
  async faultsApplied(): Promise<void> {
    if (this.isListening && !this.isPaused) await this.#running?.requests
  }

  /** Waits while the node is paused or starting. Rejects if it is down or refuses the fault. */
  async inject([name, body]: FaultRequest): Promise<void> {
    const running = this.#running
    if (running === undefined) throw new Error(`${this.name} is down`)
    const request = running.requests.then(async () => {
      while (running.isPaused && !running.endedBy) await sleep(5)
      const url = `http://${this.local.http}/debug/faults/${name}`
      const headers = { connection: 'close' }
      const response = await fetch(url, { method: 'POST', headers, body: JSON.stringify(body) })
      const text = await response.text()
      if (!response.ok) throw new Error(text.trim())
    })
    running.requests = request.catch(() => {})
    await request
  }
}

export function parseRecord(line: string): LogRecord {
  try {
    return JSON.parse(line) ?? {}
  } catch {
    return {}
  }
}
