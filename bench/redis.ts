/**
 * Baseline for eventual writes: one Redis server with `appendfsync always`, driven by
 * redis-benchmark.
 */

import type { ChildProcess } from 'node:child_process'
import { existsSync, mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { cpuSeconds, endProcess, freePorts, memoryOf, runFile, startProcess } from './processes.ts'

export interface RedisRow {
  readonly perSecond: number
  readonly cpuSeconds: number
  readonly memoryBytes: number
  /** Why the result is invalid, or empty if it is valid. */
  readonly void: string
}

export const hasRedis = (): boolean =>
  ['redis-server', 'redis-benchmark', 'redis-cli'].every((name) => existsSync(`/usr/bin/${name}`))

export class Redis {
  readonly #directory: string
  readonly #port: number
  readonly #child: ChildProcess

  private constructor(directory: string, port: number, child: ChildProcess) {
    this.#directory = directory
    this.#port = port
    this.#child = child
  }

  static async start(): Promise<Redis> {
    const directory = mkdtempSync(join(tmpdir(), 'plasma-bench-'))
    const [port] = (await freePorts(1)) as [number]
    const args = ['--port', String(port), '--bind', '127.0.0.1', '--dir', directory]
    const durable = ['--appendonly', 'yes', '--appendfsync', 'always', '--save', '']
    const ready = /Ready to accept connections/
    const child = await startProcess('redis-server', [...args, ...durable], ready)
    return new Redis(directory, port, child)
  }

  /** Sends `count` SETs of `bytes` each over 50 connections, with the given pipeline depth. */
  async sets(count: number, keys: number, bytes: number, pipeline: number): Promise<RedisRow> {
    const pid = this.#child.pid ?? 0
    const before = await this.#setsDone()
    const cpuBefore = cpuSeconds(pid)
    const args = ['-t', 'set', '-c', 50, '-n', count, '-d', bytes, '-r', keys, '-P', pipeline]
    const { stdout } = await runFile('redis-benchmark', [
      ...['-p', this.#port, ...args].map(String),
      '--csv',
    ])
    const spent = cpuSeconds(pid) - cpuBefore
    const done = (await this.#setsDone()) - before
    // The CSV has a header line, then "SET","72000.00",...
    const perSecond = Number(/^"SET","([\d.]+)"/m.exec(stdout)?.[1])
    const wrong = done === count ? '' : `sent ${count} SETs, but the server counted ${done}`
    return {
      perSecond,
      cpuSeconds: spent,
      memoryBytes: memoryOf(pid).now,
      void: Number.isFinite(perSecond) ? wrong : `redis-benchmark printed ${stdout}`,
    }
  }

  async stop(): Promise<void> {
    await endProcess(this.#child)
    rmSync(this.#directory, { recursive: true, force: true })
  }

  async #setsDone(): Promise<number> {
    const args = ['-p', String(this.#port), 'info', 'commandstats']
    const { stdout } = await runFile('redis-cli', args)
    return Number(/cmdstat_set:calls=(\d+)/.exec(stdout)?.[1] ?? 0)
  }
}
