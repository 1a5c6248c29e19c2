/**
 * Collects this node's part of a bug report, on the main thread. Each piece has a deadline, because
 * reports are wanted most when something hangs. `src/formats/bug-report.ts` decides what is left
 * out.
 */

import { availableParallelism, freemem, loadavg, release, totalmem } from 'node:os'
import { setTimeout as sleep } from 'node:timers/promises'
import { promisify } from 'node:util'
import { gzip } from 'node:zlib'
import type { DiagnosticsSource } from '../../actors/diagnostics/actor.ts'
import { MAX_DIAGNOSTICS_BYTES } from '../../actors/diagnostics/protocol.ts'
import type { Bytes } from '../../base/bytes.ts'
import type { Log } from '../../base/ports.ts'
import {
  type NodeDiagnostics,
  redactConfig,
  redactLogLine,
  redactStatus,
} from '../../formats/bug-report.ts'
import { isUserThread, lastShard } from '../../runtime/placement.ts'
import type { NodeShards } from '../../runtime/threads/node-shards.ts'
import type { NodeConfig } from '../config/format.ts'
import type { NodeSpec } from '../spec.ts'
import { recentLines } from '../telemetry/logger.ts'
import { PROFILE } from './profiler.ts'

export interface CollectorDeps {
  readonly config: NodeConfig
  readonly spec: NodeSpec
  readonly shards: Pick<NodeShards, 'request' | 'hasUserThreads'>
  readonly log: Log
  /** Returns the versions of the cluster and of the data directory. */
  formats(): object
  status(): Promise<object>
  metrics(): Promise<string>
}

const PATIENCE_MS = 5000
/** A finished part waits this long for its caller, before another collection may replace it. */
const KEEP_MS = 2000

export class DiagnosticsCollector implements DiagnosticsSource {
  readonly #deps: CollectorDeps
  /** There is one collection at a time, which bounds the memory and the load. */
  #current: { readonly id: string; report?: Bytes } | undefined

  constructor(deps: CollectorDeps) {
    this.#deps = deps
  }

  poll(id: string, profileMs: number): Bytes | undefined {
    if (this.#current === undefined) {
      this.#current = { id }
      setImmediate(() => void this.#run(id, profileMs))
    }
    return this.#current.id === id ? this.#current.report : undefined
  }

  async #run(id: string, profileMs: number): Promise<void> {
    try {
      this.#current = { id, report: await compress(await this.#collect(profileMs)) }
    } catch (error) {
      this.#deps.log.error({ error }, 'cannot collect a bug report')
    }
    await sleep(KEEP_MS, undefined, { ref: false })
    this.#current = undefined
  }

  async #collect(profileMs: number): Promise<NodeDiagnostics> {
    const { config, log, status, metrics } = this.#deps
    const { format, ...values } = config
    const missing: string[] = []
    const within = async <T>(what: string, ms: number, piece: Promise<T>) => {
      const found = await Promise.race([piece, sleep(ms, undefined, { ref: false })]).catch(
        () => {},
      )
      if (found === undefined) missing.push(what)
      return found ?? undefined
    }
    const profiles: Record<number, object> = {}
    const record = async (shard: number): Promise<void> => {
      const what = `the profile of thread ${shard}, which may be blocked`
      const profile = await within(what, profileMs + PATIENCE_MS, this.#profile(shard, profileMs))
      if (profile !== undefined) profiles[shard] = profile
    }
    if (profileMs > 0) await Promise.all(this.#threads().map(record))
    const hasUserActors = format.configKey !== undefined
    return {
      versions: this.#versions(),
      config: redactConfig(values),
      status: await within('the status', PATIENCE_MS, status().then(redactStatus)),
      metrics: await within('the metrics', PATIENCE_MS, metrics()),
      log: recentLines(log).flatMap((line) => redactLogLine(line, hasUserActors) ?? []),
      profiles,
      missing,
    }
  }

  #threads(): number[] {
    const { spec, shards } = this.#deps
    return Array.from({ length: 1 + lastShard(spec.tree) }, (_, shard) => shard).filter(
      (shard) => shards.hasUserThreads || !isUserThread({ ...spec.tree, shard }),
    )
  }

  async #profile(shard: number, profileMs: number): Promise<object | undefined> {
    const response = await this.#deps.shards.request(shard, PROFILE, profileMs)
    return response.ok ? JSON.parse(response.data as string) : undefined
  }

  #versions(): object {
    const { node, v8, openssl } = process.versions
    return {
      plasma: this.#deps.spec.version,
      ...this.#deps.formats(),
      ...{ node, v8, openssl },
      system: `${process.platform} ${release()} ${process.arch}`,
      cores: availableParallelism(),
      load: loadavg(),
      memoryBytes: { total: totalmem(), free: freemem() },
      date: new Date().toISOString(),
    }
  }
}

async function compress(part: NodeDiagnostics): Promise<Bytes> {
  const packed = await promisify(gzip)(JSON.stringify(part))
  if (packed.length <= MAX_DIAGNOSTICS_BYTES) return packed
  const missing = [...part.missing, 'the profiles, which were too large; use fewer seconds']
  return promisify(gzip)(JSON.stringify({ ...part, profiles: {}, missing }))
}
