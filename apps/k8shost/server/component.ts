/** A supervised process, which is restarted with backoff and cannot outlive the server. */

import { type ChildProcess, spawn } from 'node:child_process'
import { appendFileSync, renameSync, statSync } from 'node:fs'
import { join } from 'node:path'
import type { Log } from 'plasma-cluster/cli'

const MAX_BACKOFF_MS = 60_000
/** After running this long, a process counts as stable, and its backoff starts again. */
const STABLE_MS = 60_000
const STOP_GRACE_MS = 3000
const MAX_LOG_BYTES = 4 * 1024 * 1024
const TAIL_CHARS = 8192

/**
 * The program replaces the shell. A subshell waits for the end of the pipe on descriptor 3, which
 * closes however the server exits, and then kills their process group.
 */
const WRAPPER = '(read _ <&3; kill -s KILL 0) >/dev/null 2>&1 & exec "$@" 3<&-'

/** The delay after a number of consecutive failures: 1 s, 2 s, 4 s, and at most a minute. */
export const backoffMs = (failures: number): number =>
  Math.min(MAX_BACKOFF_MS, 1000 * 2 ** (failures - 1))

export interface ComponentOptions {
  readonly name: string
  readonly program: string
  readonly args: readonly string[]
  /** The working directory, which gets `NAME.log` and the older `NAME.log.1`. */
  readonly directory: string
  readonly log: Log
}

export class Component {
  readonly #options: ComponentOptions
  #child: ChildProcess | undefined
  #exited = Promise.resolve()
  #restart: NodeJS.Timeout | undefined
  #isStopped = false
  #startedMs = 0
  #failures = 0
  #error = ''

  /** Starts the process. */
  constructor(options: ComponentOptions) {
    this.#options = options
    this.#start()
  }

  get isRunning(): boolean {
    return this.#child !== undefined
  }

  /** Why the process last ended. Empty once it is stable. */
  get error(): string {
    return this.isRunning && this.#isStable() ? '' : this.#error
  }

  async stop(): Promise<void> {
    this.#isStopped = true
    clearTimeout(this.#restart)
    this.#child?.kill('SIGTERM')
    const timer = setTimeout(() => this.#child?.kill('SIGKILL'), STOP_GRACE_MS)
    await this.#exited
    clearTimeout(timer)
  }

  #isStable(): boolean {
    return performance.now() - this.#startedMs >= STABLE_MS
  }

  #start(): void {
    this.#startedMs = performance.now()
    try {
      this.#spawn()
    } catch (error) {
      // `spawn` throws for some errors, such as a lack of memory.
      this.#onExit(`could not be started: ${(error as Error).message}`)
    }
  }

  #spawn(): void {
    const { name, program, args, directory, log } = this.#options
    // The environment is not inherited, because it may hold credentials and proxy settings.
    const child = spawn('/bin/sh', ['-c', WRAPPER, name, program, ...args], {
      cwd: directory,
      env: {},
      detached: true,
      stdio: ['ignore', 'pipe', 'pipe', 'pipe'],
    })
    this.#child = child
    log.info({ component: name, componentPid: child.pid }, 'component started')
    let tail = ''
    for (const output of [child.stdout, child.stderr]) {
      output?.on('data', (chunk: Buffer) => {
        tail = (tail + chunk).slice(-TAIL_CHARS)
        appendLog(join(directory, `${name}.log`), chunk)
      })
    }
    child.on('error', (error) => (tail = error.message))
    child.once('exit', () => child.stdio[3]?.destroy())
    this.#exited = new Promise((resolve) => {
      child.once('close', (code, signal) => {
        this.#onExit(signal ? `was ended by ${signal}` : `exited with ${code}: ${causeIn(tail)}`)
        resolve()
      })
    })
  }

  #onExit(cause: string): void {
    const { name, log } = this.#options
    this.#child = undefined
    if (this.#isStopped) return
    this.#error = `${name} ${cause}`
    this.#failures = this.#isStable() ? 1 : this.#failures + 1
    const delayMs = backoffMs(this.#failures)
    log.warn({ component: name, cause, delayMs }, 'component ended; restarting it')
    this.#restart = setTimeout(() => this.#start(), delayMs)
  }
}

/** The first line of a Go panic, or else the last line. */
function causeIn(output: string): string {
  const lines = output.trim().split('\n')
  return lines.find((line) => /^(panic|fatal error):/.test(line)) ?? lines.at(-1) ?? ''
}

function appendLog(file: string, chunk: Buffer): void {
  try {
    appendFileSync(file, chunk, { mode: 0o600 })
    if (statSync(file).size > MAX_LOG_BYTES) renameSync(file, `${file}.1`)
  } catch {
    // A full disk must not stop the control plane.
  }
}
