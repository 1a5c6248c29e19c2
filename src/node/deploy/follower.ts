/**
 * Keeps a node's user threads on the current deployment. New threads load a bundle while the old ones still
 * serve, and then take over their shards. It runs on the main thread, one step at a time.
 */

import { setTimeout as pause } from 'node:timers/promises'
import { deployerActor, MAX_ERROR_LENGTH } from '../../actors/deployer/protocol.ts'
import { hostActor } from '../../actors/durable/protocol.ts'
import type { DeploymentStore } from '../../api/deploy/store.ts'
import type { Log, Meter } from '../../base/ports.ts'
import {
  currentNumber,
  type Deployments,
  type KindManifest,
  MAX_MANIFEST_BYTES,
  newerBundles,
} from '../../core/durable/deployments.ts'
import type { CheckInput, CheckOutput } from '../../core/durable/findings.ts'
import type { Outcome } from '../../core/iam/outcome.ts'
import { askAsync, userShards } from '../../runtime/index.ts'
import type { NodeShards } from '../../runtime/threads/node-shards.ts'
import type { SpareThread } from '../../runtime/threads/spare-thread.ts'
import type { NodeSpec } from '../spec.ts'
import type { Bundle, DeployedCode } from './load.ts'

/** The shard request that announces a new deployment. */
export const DEPLOYED = 'deployed'

/** For a node that the coordinator of a deployment has not reached. */
const CHECK_MS = 1000
/** Uploads count as abandoned once the record has not changed for this long. */
const GARBAGE_MS = 600_000
const RETRY_MS = 30_000
const LOAD_MS = 20_000
/** How long loaded threads wait for the switch. */
const STAGED_MS = 60_000
/** What a step of the check gets beyond the time of one handler. */
const CHECK_MARGIN_MS = 5000
/** Deployments come in series, and starting a thread takes most of their time. So one leaves idle threads for the next. */
const WARM_MS = 1_800_000
/** How long a switch waits for the effects that are running. */
const EFFECTS_MS = 2000
const EFFECTS_CHECK_MS = 20

export interface FollowerDeps {
  readonly spec: NodeSpec
  readonly shards: NodeShards
  readonly store: DeploymentStore
  /** The kinds of the config's actor files. */
  readonly configured: readonly { readonly kind: string }[]
  readonly log: Log
  readonly meter: Meter
}

interface Loaded {
  readonly code: DeployedCode
  readonly manifest: string
  readonly threads: readonly SpareThread[]
}

class Unavailable extends Error {}

function unwrap<T>(outcome: Outcome<T>): T {
  if (outcome.ok) return outcome.value
  throw new Unavailable(outcome.problem.text)
}

export class DeploymentFollower {
  readonly #deps: FollowerDeps
  #steps: Promise<unknown> = Promise.resolve()
  /** It is valid as the deployment `number`, because the reverse migrations depend on the earlier ones. */
  #staged: (Loaded & { readonly number: number; readonly untilMs: number }) | undefined
  #warm: SpareThread[] = []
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
  async step(
    hash: string | undefined,
    token: number,
    check?: { input: CheckInput | undefined },
  ): Promise<void> {
    const { spec, shards } = this.#deps
    const run = async () =>
      check
        ? { checked: await this.#check(hash, check.input) }
        : { manifest: await (hash ? this.#stage(hash) : this.#follow()) }
    const report = await this.#enqueue(run).then(
      (result) => ({ manifest: undefined, error: undefined, ...result }),
      (error) => ({ manifest: undefined, error: messageOf(error) }),
    )
    shards.external.send(deployerActor.ref(spec.tree.node, ''), { kind: 'done', token, report })
    if (hash === undefined) this.#warmUp()
  }

  close(): void {
    this.#isClosed = true
    discard(this.#warm.splice(0))
    this.#discardStaged()
  }

  #enqueue<T>(step: () => Promise<T>): Promise<T> {
    const result = this.#steps.then(step)
    this.#steps = result.catch(() => {})
    return result
  }

  #warmUp(): void {
    const { spec, shards } = this.#deps
    this.#warmUntilMs = performance.now() + WARM_MS
    if (this.#warm.length > 0 || this.#isClosed || !shards.hasUserThreads) return
    this.#warm = userShards(spec.tree).map(() => shards.spareUserThread())
    // `#load` meets the same error.
    for (const thread of this.#warm) thread.call('warmUp', undefined, LOAD_MS).catch(() => {})
  }

  async #watch(): Promise<void> {
    const { store } = this.#deps
    let seen: { readonly record: Deployments; readonly atMs: number } | undefined
    for (; !this.#isClosed; await pause(CHECK_MS, undefined, { ref: false })) {
      if (performance.now() > (this.#staged?.untilMs ?? Infinity)) this.#discardStaged()
      if (performance.now() > this.#warmUntilMs) discard(this.#warm.splice(0))
      // The node's own replica may be far behind at the start. Later reads leave an idle group asleep.
      const record = await store.read(seen !== undefined)
      if (!record.ok) continue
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
    const record = unwrap(await this.#deps.store.read())
    const loaded = await this.#load(record, hash)
    const number = currentNumber(record) + 1
    this.#staged = { ...loaded, number, untilMs: performance.now() + STAGED_MS }
    return loaded.manifest
  }

  /** The result is undefined if another deployment has replaced the staged one. */
  async #check(hash: string | undefined, input: CheckInput | undefined) {
    if (this.#staged === undefined || this.#staged.code.bundle.hash !== hash) return undefined
    const { spec } = this.#deps
    const { code, threads } = this.#staged
    const limitMs = spec.handlerTimeoutMs + CHECK_MARGIN_MS
    this.#staged = { ...this.#staged, untilMs: performance.now() + limitMs + STAGED_MS }
    const task = { node: spec.tree.node, code, current: spec.deployed.code }
    const [name, data] = input ? ['checkPage', input] : ['beginCheck', task]
    return (await threads[0]?.call(name, data, limitMs)) as CheckOutput | undefined
  }

  /** With `keepsNext`, a later deployment stays staged, because its check may be running. */
  async #follow(keepsNext = false): Promise<undefined> {
    const { store, spec, shards, log, meter } = this.#deps
    const record = unwrap(await store.read())
    const { number = 0, hash = '' } = record.history.at(-1) ?? {}
    const isStaged = this.#staged?.number === number && this.#staged.code.bundle.hash === hash
    if (!isStaged && !(keepsNext && this.#staged?.number === number + 1)) this.#discardStaged()
    if (number === this.#running) return
    const staged = isStaged ? this.#staged : undefined
    if (isStaged) this.#staged = undefined
    try {
      await this.#switchTo(staged ?? (await this.#load(record, hash)))
      this.#running = number
      this.#failed = { number: 0, untilMs: 0 }
      log.info({ deployment: number, hash }, 'running deployed code')
    } catch (error) {
      if (error instanceof Unavailable || this.#isClosed) throw error
      this.#failed = { number, untilMs: performance.now() + RETRY_MS }
      log.error({ deployment: number, error: messageOf(error) }, 'cannot run the deployed code')
      // The old code would go on running timers and messages.
      if (spec.deployed.code !== undefined) await this.#switchTo(undefined)
      throw error
    } finally {
      Atomics.store(spec.deployed.status, 0, this.#running || Atomics.load(spec.deployed.status, 0))
      Atomics.store(spec.deployed.status, 1, this.#failed.number)
      meter.gauge('plasma_deployment_number', this.#running)
      meter.gauge('plasma_deployment_failed', this.#failed.number > 0 ? 1 : 0)
      await shards.requestSystem(DEPLOYED)
    }
  }

  async #load(record: Deployments, hash: string): Promise<Loaded> {
    const { spec, shards, store, configured } = this.#deps
    if (spec.deployed.refusal !== undefined) throw new Error(spec.deployed.refusal)
    const threads = userShards(spec.tree).map(() => this.#warm.pop() ?? shards.spareUserThread())
    const read = async (hash: string): Promise<Bundle> => ({
      hash,
      bytes: unwrap(await store.bundle(record, hash)),
    })
    const load = async (code: DeployedCode): Promise<string> => {
      const task = { ...code, files: spec.actorFiles }
      const all = threads.map((thread) => thread.call('describeDeployed', task, LOAD_MS))
      return (await Promise.all(all))[0] as string
    }
    try {
      const code = { bundle: await read(hash), newer: new Map<string, Bundle>() }
      const manifest = await load(code)
      if (Buffer.byteLength(manifest) > MAX_MANIFEST_BYTES) {
        throw new Error(`the JSON schemas of the handlers exceed ${MAX_MANIFEST_BYTES} bytes`)
      }
      const kinds: KindManifest[] = JSON.parse(manifest)
      const both = configured.find(({ kind }) => kinds.some((each) => each.kind === kind))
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

  async #switchTo(loaded: Loaded | undefined): Promise<void> {
    const { spec, shards } = this.#deps
    const untilMs = performance.now() + EFFECTS_MS
    const finishEffects = async (shard: number): Promise<void> => {
      const host = hostActor.ref(spec.tree.node, `${shard}`)
      for (let leftMs = EFFECTS_MS; leftMs > 0; leftMs = untilMs - performance.now()) {
        const running = await askAsync(shards.external, host, { kind: 'retire' }, leftMs)
        if (!running.ok || running.value === 0) return
        await pause(EFFECTS_CHECK_MS)
      }
    }
    if (shards.hasUserThreads) await Promise.all(userShards(spec.tree).map(finishEffects))
    spec.deployed.code = loaded?.code
    // The new code may be the fix of a handler that got stuck.
    spec.incidents.current = []
    await shards.replaceUserThreads(loaded?.threads ?? [])
  }

  #discardStaged(): void {
    discard(this.#staged?.threads ?? [])
    this.#staged = undefined
  }
}

function discard(threads: readonly SpareThread[]): void {
  for (const thread of threads) thread.discard()
}

const messageOf = (error: unknown): string =>
  (error instanceof Error ? error.message : String(error)).slice(0, MAX_ERROR_LENGTH / 4) ||
  'failed'
