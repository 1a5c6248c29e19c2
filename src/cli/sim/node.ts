/** One node of a real run: its process, and the faults that are injected through `debug.faults`. */

import { rmSync } from 'node:fs'
import { setTimeout as sleep } from 'node:timers/promises'
import { connect, type PlasmaClient } from '../../client/connect.ts'
import type { ConfiguredNode } from '../node-configs.ts'
import type { NodePorts } from '../ports.ts'
import { TEMP_HOST } from '../temp-configs.ts'
import { type NodeProcess, startNode } from '../up.ts'

/** As in the simulator. */
export const CALL_TIMEOUT_MS = 4000
const READY_TIMEOUT_MS = 60_000
const STOP_TIMEOUT_MS = 30_000
const RESTART_MS = 2000
const RECENT_LINES = 3

/** The fields of a log record that the run uses. */
export interface LogRecord {
  readonly msg?: string
  readonly actor?: string
  readonly role?: string
  readonly term?: number
}

export interface NodeEvents {
  onLog(node: RealNode, record: LogRecord): void
  /** The process exited although no step explains it. */
  onFailure(message: string): void
}

interface Running extends NodeProcess {
  isReady: boolean
  isPaused: boolean
  isEnding: boolean
  /** Resolves when the process is ready or has exited. */
  readonly started: Promise<void>
  /** Fault requests are sent one at a time, so that they arrive in order. */
  requests: Promise<unknown>
}

type FaultRequest = readonly [name: string, body: object]

export class RealNode {
  readonly name: string
  readonly ports: NodePorts
  readonly endpoint: string
  /** Connects to this node only. */
  readonly client: PlasmaClient
  /** Undefined until the node has joined, and once it is lost for good. */
  configured: ConfiguredNode | undefined
  /** Undefined unless it is a member. A node that is being removed may exit at any time. */
  role: string | undefined
  readonly #sets: readonly string[]
  readonly #events: NodeEvents
  /** A process forgets its faults, so they are injected again after a restart. */
  readonly #lasting = new Map<string, FaultRequest>()
  #running: Running | undefined
  #wiped: { rejoin: boolean } | undefined

  constructor(name: string, ports: NodePorts, sets: readonly string[], events: NodeEvents) {
    this.name = name
    this.ports = ports
    this.endpoint = `${TEMP_HOST}:${ports.client}`
    this.client = connect({ endpoints: [this.endpoint], timeoutMs: CALL_TIMEOUT_MS })
    this.#sets = sets
    this.#events = events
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

  get hasFaults(): boolean {
    return this.#lasting.size > 0
  }

  /** Resolves when the process is ready, has exited or has timed out. */
  start(): Promise<void> {
    if (this.#running || !this.configured) return this.#running?.started ?? Promise.resolve()
    const started = Promise.withResolvers<void>()
    const timer = setTimeout(started.resolve, READY_TIMEOUT_MS).unref()
    const recent: string[] = []
    const flags = this.#wiped?.rejoin ? ['--rejoin'] : []
    const onLine = (line: string): void => {
      if (recent.push(line) > RECENT_LINES) recent.shift()
      const record = parseRecord(line)
      this.#events.onLog(this, record)
      if (record.msg !== 'ready') return
      running.isReady = true
      started.resolve()
    }
    const running: Running = {
      ...startNode(this.configured, this.#sets, onLine, flags),
      isReady: false,
      isPaused: false,
      isEnding: false,
      started: started.promise,
      requests: started.promise,
    }
    this.#running = running
    for (const request of this.#lasting.values()) this.inject(request).catch(() => {})
    void running.exited.then((code) => {
      this.#running = undefined
      clearTimeout(timer)
      started.resolve()
      if (!running.isEnding) this.#onUnplannedExit(code, recent)
    })
    return started.promise
  }

  #onUnplannedExit(code: number, recent: readonly string[]): void {
    if (this.role === undefined) return
    if (this.#wiped?.rejoin === false) {
      // As the exit message tells the operator to.
      this.#wiped.rejoin = true
      setTimeout(() => void this.start(), RESTART_MS).unref()
      return
    }
    this.#events.onFailure([`${this.name} exited with code ${code}:`, ...recent].join('\n    '))
  }

  /** The signal is sent before this returns. Resolves when the process has exited. */
  async end(signal: 'SIGKILL' | 'SIGTERM'): Promise<void> {
    const running = this.#running
    if (running === undefined) return
    running.isEnding = true
    running.process.kill(signal)
    const timer = setTimeout(() => {
      if (!running.isPaused) this.#events.onFailure(`${this.name} did not stop after ${signal}`)
      running.process.kill('SIGKILL')
    }, STOP_TIMEOUT_MS)
    await running.exited
    clearTimeout(timer)
  }

  /** Kills the process, and never starts it again. */
  lose(): Promise<void> {
    this.configured = undefined
    return this.end('SIGKILL')
  }

  /** Returns a function that resumes the same process. */
  pause(): () => void {
    const running = this.#running
    const setPaused = (isPaused: boolean): void => {
      if (running === undefined) return
      running.isPaused = isPaused
      running.process.kill(isPaused ? 'SIGSTOP' : 'SIGCONT')
    }
    setPaused(true)
    return () => setPaused(false)
  }

  async wipe(rejoin: boolean): Promise<void> {
    await this.end('SIGKILL')
    if (this.configured) rmSync(this.configured.config.data, { recursive: true, force: true })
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
        if (running?.isReady && !running.isEnding && this.role && !this.#wiped) {
          this.#events.onFailure(`${this.name} did not accept ${request[0]}: ${error.message}`)
        }
      })
    }
    void send(start)
    return () => {
      this.#lasting.delete(key)
      return send(end)
    }
  }

  /** Waits while the node is paused or starting. Rejects if it is down or refuses the fault. */
  async inject([name, body]: FaultRequest): Promise<void> {
    const running = this.#running
    if (running === undefined) throw new Error(`${this.name} is down`)
    const request = running.requests.then(async () => {
      while (running.isPaused && !running.isEnding) await sleep(5)
      const url = `http://${TEMP_HOST}:${this.ports.http}/debug/faults/${name}`
      const headers = { connection: 'close' }
      const response = await fetch(url, { method: 'POST', headers, body: JSON.stringify(body) })
      const text = await response.text()
      if (!response.ok) throw new Error(text.trim())
    })
    running.requests = request.catch(() => {})
    await request
  }
}

function parseRecord(line: string): LogRecord {
  try {
    return JSON.parse(line) ?? {}
  } catch {
    return {}
  }
}
