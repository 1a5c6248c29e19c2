/** The workers of a soak test, each a process. */

import { type ChildProcess, spawn } from 'node:child_process'
import { join } from 'node:path'
import { RUNS_FROM_SOURCE } from '../../../src/package/own-files.ts'

const WORKERS = 2

export class Workers {
  readonly #directory: string
  readonly #endpoints: readonly string[]
  /** Oldest first. */
  readonly #processes: ChildProcess[]

  constructor(directory: string, endpoints: readonly string[]) {
    this.#directory = directory
    this.#endpoints = endpoints
    this.#processes = Array.from({ length: WORKERS }, () => this.#start())
  }

  /** Kills the oldest, with its attempts, and starts another. Rejects if it had ended by itself. */
  async replace(): Promise<void> {
    const oldest = this.#processes.shift()
    this.#processes.push(this.#start())
    if (!oldest?.kill('SIGKILL')) throw new Error('a worker has ended')
  }

  close(): void {
    for (const child of this.#processes) child.kill('SIGKILL')
  }

  #start(): ChildProcess {
    const flags = RUNS_FROM_SOURCE ? ['--conditions=plasma-source'] : []
    return spawn(process.execPath, [...flags, join(this.#directory, 'worker.js')], {
      env: { ...process.env, PLASMA_ENDPOINTS: this.#endpoints.join(), PLASMA_TOKEN: '' },
      stdio: ['pipe', 'ignore', 'inherit'],
    })
  }
}
