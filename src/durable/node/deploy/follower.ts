/**
 * Keeps a node's user threads on the current deployment. New processes load a bundle while the old
 * ones still serve, and then take over their shards. It runs on the main thread, one step at a
 * time.
 */

import { setTimeout as pause } from 'node:timers/promises'
import { must } from '../../../base/assert.ts'
import type { Log, Meter } from '../../../base/ports.ts'
import type { Outcome } from '../../../core/access/outcome.ts'
import { userShards } from '../../../runtime/index.ts'
import type { ActorProcess } from '../../../runtime/threads/actor-process.ts'
import type { NodeShards } from '../../../runtime/threads/node-shards.ts'
import {
  type DeployStep,
  deployerActor,
  MAX_ERROR_LENGTH,
  type NodeReport,
  TRY_LATER,
} from '../../actors/deployer/protocol.ts'
import type { DeploymentStore } from '../../api/deploy/store.ts'
import {
  currentNumber,
  type Deployments,
  type KindManifest,
  MAX_MANIFEST_BYTES,
  newerBundles,
} from '../../core/deployments.ts'
import type { CheckInput, CheckOutput } from '../../core/findings.ts'
import type { DurableSpec } from '../../service/spec.ts'
import type { ActorProcesses } from '../processes.ts'
import type { Bundle, DeployedCode } from './bundles.ts'

/** For a node that the coordinator of a deployment has not reached. */
const CHECK_MS = 1000
/** Uploads count as abandoned once the record has not changed for this long. */
const GARBAGE_MS = 600_000
const RETRY_MS = 30_000
/**
 * How long a node tries to read the record or the code of a new deployment. A node that has just
 * restarted can be too busy for a few seconds, and the deployment would then be reported as failed.
 * The coordinator waits for 45 s.
 */
const READ_PATIENCE_MS = 20_000
const REREAD_MS = 100
/** How long loaded processes wait for the switch. */
const STAGED_MS = 60_000
/**
 * Deployments come in series, and starting a process takes most of their time. So one leaves idle
 * ones for the next.
 */
const WARM_MS = 1_800_000
/** Of one user shard. Each still runs effects of an earlier deployment. */
const MAX_RETIRED_PROCESSES = 16

const NO_SPACE =
  'effects of earlier deployments still run, and their processes take the memory that this one needs'

export interface FollowerDeps {
  readonly spec: DurableSpec
  readonly shards: NodeShards
  readonly store: DeploymentStore
  readonly processes: ActorProcesses
  readonly log: Log
  readonly meter: Meter
}

interface Loaded {
  readonly code: DeployedCode
  readonly manifest: string
  readonly threads: readonly ActorProcess[]
}

/** The node cannot do the step now, for a reason that has nothing to do with the code. */
class Unavailable extends Error {}

function unwrap<T>(outcome: Outcome<T>): T {
  if (outcome.ok) return outcome.value
  throw new Unavailable(outcome.problem.text)
}

/** Like `unwrap`, but repeats the read while the cluster's records are unavailable. */
export async function readPatiently<T>(
  read: () => Promise<Outcome<T>>,
  patienceMs = READ_PATIENCE_MS,
): Promise<T> {
  const untilMs = performance.now() + patienceMs
  for (; ; await pause(REREAD_MS, undefined, { ref: false })) {
    const outcome = await read()
    const mayHelp = !outcome.ok && outcome.problem.reason === 'unavailable'
    if (!mayHelp || performance.now() >= untilMs) return unwrap(outcome)
  }
}

export class DeploymentFollower {
  readonly #deps: FollowerDeps
  #steps: Promise<unknown> = Promise.resolve()
  /**
   * It is valid as the deployment `number`, because the reverse migrations depend on the earlier
   * ones.
   */
  #staged: (Loaded & { readonly number: number; readonly untilMs: number }) | undefined
  #warm: ActorProcess[] = []
  #warmUntilMs = 0
  #running = 0
  #failed = { number: 0, untilMs: 0 }
  #isClosed = false

  constructor(deps: FollowerDeps) {
    this.#deps = deps
    deps.meter.gauge('plasma_deployment_failed', 0)
    if (deps.spec.tree.flare !== undefined) void this.#watch()
  }

  /** See `NodeActorDeps.deploy`. */
  async step(step: DeployStep, token: number): Promise<void> {
    const { spec, shards } = this.#deps
    // A pause must not wait for a deployment.
    const running =
      step.kind === 'read-pauses' ? this.#readPauses() : this.#enqueue(() => this.#run(step))
    const outcome = await running.catch((error) => ({ error: messageOf(error) }))
    const report = { manifest: undefined, error: undefined, ...outcome }
    shards.external.send(deployerActor.ref(spec.tree.node, ''), { kind: 'done', token, report })
    if (step.kind === 'follow') this.#warmUp()
  }

  close(): void {
    this.#isClosed = true
    discard(this.#warm.splice(0))
    this.#discardStaged()
  }

  async #run(step: DeployStep): Promise<Partial<NodeReport> | undefined> {
    if (step.kind === 'load') return { manifest: await this.#stage(step.hash) }
    if (step.kind === 'check') return { checked: await this.#check(step.hash, step.input) }
    return this.#follow()
  }

  async #readPauses(): Promise<undefined> {
    await this.#deps.processes.followPauses(unwrap(await this.#deps.store.read()).pauses)
  }

  #enqueue<T>(step: () => Promise<T>): Promise<T> {
    const result = this.#steps.then(step)
    this.#steps = result.catch(() => {})
    return result
  }

  #warmUp(): void {
    const { spec, shards, processes } = this.#deps
    this.#warmUntilMs = performance.now() + WARM_MS
    if (this.#warm.length > 0 || this.#isClosed || !shards.hasUserThreads) return
    try {
      for (const _ of userShards(spec.tree)) {
        const process = processes.createProcess()
        this.#warm.push(process)
        void process.request('warmUp')
      }
    } catch {
      // `#load` meets the same error.
    }
  }

  async #watch(): Promise<void> {
    const { store } = this.#deps
    let seen: { readonly record: Deployments; readonly atMs: number } | undefined
    for (; !this.#isClosed; await pause(CHECK_MS, undefined, { ref: false })) {
      if (performance.now() > (this.#staged?.untilMs ?? Infinity)) this.#discardStaged()
      if (performance.now() > this.#warmUntilMs || !this.#deps.processes.hasSpace)
        discard(this.#warm.splice(0))
      // The node's own replica may be far behind at the start. Later reads leave an idle group
      // asleep.
      const record = await store.read(seen !== undefined)
      if (!record.ok) continue
      void this.#deps.processes.followPauses(record.value.pauses)
      const number = currentNumber(record.value)
      const isHopeless = number === this.#failed.number && performance.now() < this.#failed.untilMs
      if (number > this.#running && !isHopeless)
        await this.#enqueue(() => this.#follow(true)).catch(() => {})
      // A long check must not lose its bundle.
      if (this.#staged || (seen && performance.now() < seen.atMs + GARBAGE_MS)) continue
      if (seen) await store.collectGarbage(seen.record)
      seen = { record: record.value, atMs: performance.now() }
    }
  }

  async #stage(hash: string): Promise<string> {
    this.#discardStaged()
    const { shards, processes } = this.#deps
    if (shards.retiredProcesses >= MAX_RETIRED_PROCESSES)
      throw new Unavailable(`effects of ${MAX_RETIRED_PROCESSES} earlier deployments still run`)
    if (!processes.hasSpace) throw new Unavailable(NO_SPACE)
    const record = await readPatiently(() => this.#deps.store.read())
    const loaded = await this.#load(record, hash)
    const number = currentNumber(record) + 1
    this.#staged = { ...loaded, number, untilMs: performance.now() + STAGED_MS }
    return loaded.manifest
  }

  /** The result is undefined if another deployment has replaced the staged one. */
  async #check(hash: string, input: CheckInput | undefined): Promise<CheckOutput | undefined> {
    if (this.#staged?.code.bundle.hash !== hash) return undefined
    const { code, threads } = this.#staged
    this.#staged = { ...this.#staged, untilMs: performance.now() + 2 * STAGED_MS }
    return this.#deps.processes.check(must(threads[0], 'staged code has a process'), code, input)
  }

  /** With `keepsNext`, a later deployment stays staged, because its check may be running. */
  async #follow(keepsNext = false): Promise<undefined> {
    const { store, spec, processes, log, meter } = this.#deps
    const record = await readPatiently(() => store.read())
    const { number = 0, hash = '' } = record.history.at(-1) ?? {}
    const isStaged = this.#staged?.number === number && this.#staged.code.bundle.hash === hash
    if (!isStaged && !(keepsNext && this.#staged?.number === number + 1)) this.#discardStaged()
    if (number === this.#running) return
    const staged = isStaged ? this.#staged : undefined
    if (isStaged) this.#staged = undefined
    try {
      const loaded = staged ?? (await this.#load(record, hash))
      await processes.switchTo(loaded.code, loaded.threads)
      this.#running = number
      this.#failed = { number: 0, untilMs: 0 }
      log.info({ deployment: number, hash }, 'running deployed code')
    } catch (error) {
      if (error instanceof Unavailable || this.#isClosed) throw error
      this.#failed = { number, untilMs: performance.now() + RETRY_MS }
      log.error({ deployment: number, error: messageOf(error) }, 'cannot run the deployed code')
      // The old code would go on running timers and messages.
      if (processes.hasDeployedCode) await processes.switchTo(undefined, [])
      throw error
    } finally {
      meter.gauge('plasma_deployment_number', this.#running)
      meter.gauge('plasma_deployment_failed', this.#failed.number > 0 ? 1 : 0)
      const running = this.#running || spec.durable.status.running
      await processes.announce({ running, hasFailed: this.#failed.number > 0 })
    }
  }

  async #load(record: Deployments, hash: string): Promise<Loaded> {
    const { spec, processes, store } = this.#deps
    if (spec.durable.deployRefusal !== undefined) throw new Error(spec.durable.deployRefusal)
    const threads: ActorProcess[] = []
    const read = async (hash: string): Promise<Bundle> => ({
      hash,
      bytes: await readPatiently(() => store.bundle(record, hash)),
    })
    const load = async (code: DeployedCode): Promise<string> => {
      const all = await Promise.all(threads.map((process) => processes.load(process, code)))
      return all[0]?.deployed ?? '[]'
    }
    try {
      for (const _ of userShards(spec.tree)) {
        const warm = this.#warm.pop()
        threads.push(warm?.isAlive ? warm : processes.createProcess())
      }
      const code = { bundle: await read(hash), newer: new Map<string, Bundle>() }
      const manifest = await load(code)
      if (Buffer.byteLength(manifest) > MAX_MANIFEST_BYTES) {
        throw new Error(`the JSON schemas of the handlers exceed ${MAX_MANIFEST_BYTES} bytes`)
      }
      const kinds: KindManifest[] = JSON.parse(manifest)
      const both = spec.durable.configured.find(({ kind }) =>
        kinds.some((each) => each.kind === kind),
      )
      if (both)
        throw new Error(`${both.kind} is also in a file under "actors" in the config; remove one`)
      for (const [newer, group] of Map.groupBy(newerBundles(record, kinds), ({ hash }) => hash)) {
        const bundle = await read(newer)
        for (const { kind } of group) code.newer.set(kind, bundle)
      }
      if (code.newer.size > 0) await load(code)
      if (this.#isClosed) throw new Unavailable('the node is stopping')
      return { code, manifest, threads }
    } catch (error) {
      discard(threads)
      throw error
    }
  }

  #discardStaged(): void {
    discard(this.#staged?.threads ?? [])
    this.#staged = undefined
  }
}

function discard(threads: readonly ActorProcess[]): void {
  for (const thread of threads) thread.kill()
}

function messageOf(error: unknown): string {
  const text = error instanceof Error ? error.message : String(error)
  const advice = error instanceof Unavailable ? TRY_LATER : ''
  return `${text.slice(0, MAX_ERROR_LENGTH / 4) || 'failed'}${advice}`
}
