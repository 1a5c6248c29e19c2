/**
 * The runtime actor that runs all durable actors of one user thread. A region's leader asks it to
 * open a *host* for that region (`region-link.ts`), and it passes each request to the right host
 * (`host.ts`). It also creates what the hosts share, such as the scheduler, the cache and the
 * effect runner. Requests for a region are rejected until the region's header row has been read.
 */

import { DateVerification } from '../../../actors/flaredb/clock/verification.ts'
import { regionSupervisorActor } from '../../../actors/flaredb/region-supervisor/protocol.ts'
import { hasClusterVersion } from '../../../actors/options.ts'
import type {
  RegionDescriptor,
  RegionId,
  RegionWriteError,
} from '../../../core/flaredb/region/types.ts'
import {
  type Actor,
  type ActorDefinition,
  type Caller,
  type Context,
  defineBuiltInActor,
  type Handlers,
  ScopedContext,
  userShards,
} from '../../../runtime/index.ts'
import type { GcWatermarks } from '../../core/gc-watermarks.ts'
import { decodeIndexState, indexStateRows } from '../../core/index-state.ts'
import { countsRow, headerRow } from '../../core/keys.ts'
import { DURABLE_LIMITS } from '../../core/limits.ts'
import { deployerActor } from '../deployer/protocol.ts'
import { EffectRunner } from '../effects/effect-runner.ts'
import type { DurableNodeDeps, DurableNodeOptions } from '../options.ts'
import { type HostProtocol, hostActor } from '../protocol.ts'
import { Budget } from '../subscriptions/budget.ts'
import { BatchSender } from './batch-sender.ts'
import { ActorCache } from './cache.ts'
import { CensusGauges } from './census.ts'
import { Host, type HostServices } from './host.ts'
import type { FoundRows } from './region-client.ts'
import { NOT_READY, RegionClient } from './region-client.ts'
import { Scheduler } from './scheduler.ts'
import { UserUsage } from './user-usage.ts'
import { WorkMeter } from './work-meter.ts'

const RETRY_MS = 50
/**
 * How long a hand-over waits for commits in flight. Without a limit, a region that has no quorum
 * would hold up the others until the process is retired by force.
 */
const DRAIN_MS = 500
/**
 * The gap between the timeouts of a region and a host, so that the more specific error arrives
 * first.
 */
const TIMEOUT_MARGIN_MS = 500
/** The errors that end an opening without a retry. The region opens a new host if it needs one. */
const GONE = ['not-leader', 'not-here', 'epoch']

/** One attempt to open a host, and the host that results from it. */
interface Opening {
  /** Is chosen by the region, to tell a repeated `open` from a request for a new host. */
  readonly token: number
  /** The version of the region's epoch. */
  readonly version: number
  readonly scope: ScopedContext
  host?: Host
}

export function defineDurableHost(
  options: DurableNodeOptions,
  deps: DurableNodeDeps,
): ActorDefinition<HostProtocol> {
  return defineBuiltInActor({
    ...hostActor,
    placement: 'each-shard',
    threads: 'user',
    create: (context) => new HostActor(context, options, deps),
  })
}

class HostActor implements Actor<HostProtocol> {
  readonly #context: Context
  readonly #services: HostServices
  readonly #timeoutMs: number
  readonly #meter: WorkMeter
  /**
   * Briefly delays the opening of hosts on a newly started node, until it has compared its clock
   * with other nodes.
   */
  readonly #date = new DateVerification()
  readonly #regions = new Map<RegionId, Opening>()
  #hasHandedOver = false
  #drainUntilMs: number | undefined

  readonly handlers: Handlers<HostProtocol> = {
    open: ({ descriptor, token }, caller) => {
      // The region's thread has not heard of the new process yet. Its retry will go there.
      if (this.#hasHandedOver) return
      const isNew = this.#regions.get(descriptor.id)?.token !== token
      if (isNew) this.#open(descriptor, token, 0)
      caller.replyNow(isNew)
    },
    close: ({ region }) => this.#close(region),
    'call-actors': ({ region, calls, startWithinMs }, caller) =>
      this.#host(region, caller)?.call(calls, caller, startWithinMs),
    'deliver-messages': ({ region, deliveries }, caller) =>
      this.#host(region, caller)?.deliver(deliveries, caller),
    'report-attempts': ({ region, reports }, caller) =>
      this.#host(region, caller)?.report(reports, caller),
    'change-attachments': (request, caller) => {
      const host = this.#host(request.region, caller)
      if (host !== undefined) caller.replyNow(host.leases.change(request))
    },
    'await-pushes': (request, caller) =>
      this.#host(request.region, caller)?.leases.poll(request, request.waitMs, caller),
    'take-attempts': (request, caller) => this.#host(request.region, caller)?.give(request, caller),
    'report-work': ({ region, report }, caller) =>
      this.#host(region, caller)?.reportWork(report, caller),
    save: ({ token, value }, caller) =>
      this.#services.effects.save(token, value, (isSaved) => caller.replyNow(isSaved)),
    'save-confirmed': (confirmation) => this.#services.effects.onSaveConfirmed(confirmation),
    'attempt-published': ({ token }) => this.#services.effects.onPublished(token),
    'attempt-ended': ({ token, result }) => this.#services.effects.onEnded(token, result),
    'pauses-changed': () => this.#services.effects.onPausesChanged(),
    retire: (_, caller) => caller.replyNow(this.#services.effects.retire()),
    'hand-over': (_, caller) => caller.replyNow(this.#handOver()),
    'thread-load': ({ busyMs }, { key }) => this.#meter.onThreadLoad(Number(key), busyMs),
  }

  constructor(context: Context, options: DurableNodeOptions, deps: DurableNodeDeps) {
    const { durableActors = [], runUserCode = (_, run) => run(), stackOf = () => '' } = deps
    const { intercept, onAuthorizeThrew, suspensionOf, telemetry } = deps
    const startMs = context.nowMs - (deps.codeAgeMs ?? 0)
    const { node, workers, durable: limits = DURABLE_LIMITS } = options
    const { requestTimeoutMs } = options.limits
    const kinds = new Map(durableActors.map((actor) => [actor.kind, actor]))
    this.#context = context
    this.#timeoutMs = requestTimeoutMs + TIMEOUT_MARGIN_MS
    this.#meter = new WorkMeter(context, userShards(options))
    this.#services = {
      code: {
        kinds,
        run: runUserCode,
        stackOf,
        deployment: () => deps.codeStatus?.().running ?? 0,
        pauses: deps.pauses,
        fakesWorkers: deps.fakesWorkers,
        intercept,
        onAuthorizeThrew,
        suspensionOf,
        ...telemetry,
      },
      effects: new EffectRunner(
        context,
        limits,
        deps.startAttempt,
        (sending) =>
          new BatchSender(context, {
            ...sending,
            direct: (region, items) =>
              this.#services.isHere(region)
                ? {
                    kind: 'report-attempts',
                    region: region.id,
                    reports: items.map(({ content }) => content),
                  }
                : undefined,
          }),
        { tracer: telemetry?.tracer, pauses: deps.pauses },
      ),
      limits,
      isHere: ({ id, epoch }) => {
        const { host, version } = this.#regions.get(id) ?? {}
        // `running` is the deployment's number, or -1 while the node has no user threads. The
        // region then refuses work for its host.
        return (
          host !== undefined && version === epoch.version && (deps.codeStatus?.().running ?? 0) >= 0
        )
      },
      // Work that lacks its code is given up only once the thread's code is old enough
      // (`hasWaitedForCode`). An age of 0 keeps such work waiting while this node cannot load the
      // current deployment.
      codeAgeMs: () => (deps.codeStatus?.().hasFailed ? 0 : context.nowMs - startMs),
      hasClusterVersion: (version) => hasClusterVersion(deps, version),
      scheduler: new Scheduler(context, limits),
      cache: new ActorCache(context, limits, kinds.keys(), deps.isMemoryShort),
      usage: new UserUsage(context, limits),
      gauges: new CensusGauges(context),
      collectorLock: { holder: undefined },
      subscriberBudget: new Budget(limits.subscriptionBytes),
      pushBudget: new Budget(limits.subscriptionBytes),
      waitMs: Math.max(requestTimeoutMs / 2, requestTimeoutMs - TIMEOUT_MARGIN_MS),
    }
    // This actor may replace one that has died with its hosts. `report` asks each region to report
    // its status to FlareDB's store, and also makes it open its host again. Shard 0 is the main
    // thread, and 1 to `workers` are the worker shards.
    for (let shard = 0; shard <= workers; shard++) {
      context.sendNow(regionSupervisorActor.ref(node, `${shard}`), { kind: 'report' })
    }
  }

  inspect(): object {
    const regions = [...this.#regions].map(([id, { host }]) => [id, host?.inspect() ?? {}])
    return { regions: Object.fromEntries(regions), cacheBytes: this.#services.cache.bytes }
  }

  /**
   * Takes one step towards leaving the regions to a new process. Returns the number of reserved
   * attempts or commits that must finish first, or 0 once all hosts are closed.
   */
  #handOver(): number {
    const { effects } = this.#services
    const deployer = deployerActor.ref(this.#context.self.node, '')
    effects.retire()
    if (effects.unstarted > 0) return effects.unstarted
    // Wait for commits in flight. Otherwise their callers would have to ask again, and the durable
    // actors that they called may not have stored all replies.
    this.#drainUntilMs ??= this.#context.nowMs + DRAIN_MS
    const committing = [...this.#regions.values()].filter(({ host }) => host?.drain()).length
    if (committing > 0 && this.#context.nowMs < this.#drainUntilMs) return committing
    this.#hasHandedOver = true
    for (const region of [...this.#regions.keys()]) this.#close(region)
    // The attempts that are still running here now report their outcomes through the deployer.
    effects.reportThrough((report) => this.#context.sendNow(deployer, { kind: 'report', report }))
    return 0
  }

  /** Returns the region's host, or rejects the request if there is none. */
  #host(region: RegionId, caller: Caller<never, RegionWriteError>): Host | undefined {
    const host = this.#regions.get(region)?.host
    if (host === undefined) caller.rejectNow(NOT_READY)
    return host
  }

  #open(descriptor: RegionDescriptor, token: number, afterMs: number): void {
    const { id } = descriptor
    this.#close(id)
    const context = new ScopedContext(this.#context)
    const opening: Opening = { token, version: descriptor.epoch.version, scope: context }
    const region = new RegionClient(context, descriptor, this.#timeoutMs)
    const reopen = (): void => this.#open(descriptor, token, RETRY_MS)
    const row = headerRow(region.from)
    const start = (rows: FoundRows, gc: GcWatermarks): void => {
      opening.host = new Host({
        ...this.#services,
        context,
        region,
        header: rows.get(row),
        storedCounts: rows.get(countsRow(region.from))?.value,
        indexState: decodeIndexState(region.from, (each) => rows.get(each)?.value),
        gc,
        onWork: (actor, us) => this.#meter.add(id, actor, us),
        onStale: reopen,
      })
    }
    const readHeader = (): void =>
      region.get([row, countsRow(region.from), ...indexStateRows(region.from)], (rows) => {
        if (!rows.ok && GONE.includes(rows.problem.reason)) this.#close(id)
        else if (!rows.ok || this.#date.isPending(context)) reopen()
        else region.loadGcWatermarks((gc) => (gc ? start(rows.value, gc) : reopen()))
      })
    this.#regions.set(id, opening)
    if (afterMs === 0) readHeader()
    else context.createTimer(readHeader).start(afterMs)
  }

  #close(region: RegionId): void {
    const opening = this.#regions.get(region)
    this.#regions.delete(region)
    opening?.scope.close()
    opening?.host?.close()
  }
}
