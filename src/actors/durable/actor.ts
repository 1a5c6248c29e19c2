/**
 * The actor of a durable host. Its region starts it when it begins to serve, and stops it when its
 * leadership or range changes. It rejects requests until it has read the region's header.
 */

import { headerRow } from '../../core/durable/keys.ts'
import {
  type Actor,
  type ActorDefinition,
  type Context,
  defineActor,
  type Handlers,
  handleRequests,
  ScopedContext,
  shardOfKey,
  type Timer,
} from '../../runtime/index.ts'
import { DateVerification } from '../flaredb/clock/verification.ts'
import type { FlareOptions } from '../flaredb/options.ts'
import { regionActor } from '../flaredb/region/protocol.ts'
import type { NodeActorDeps, NodeActorOptions } from '../options.ts'
import { Host, type HostOptions, ShardUsage } from './host.ts'
import type { UserCode } from './invoke.ts'
import { durableRequests, type HostProtocol, hostActor } from './protocol.ts'
import { NOT_READY, RegionClient } from './region-client.ts'

const RETRY_MS = 50
/** Added to the region's request timeout, so that its more specific error arrives first. */
const TIMEOUT_MARGIN_MS = 500

const OPENING = handleRequests(durableRequests, (_, caller) => caller.reject(NOT_READY))

type Dependencies = Pick<HostOptions, 'code' | 'limits' | 'usage'> & { readonly timeoutMs: number }

export function defineDurableHost(
  options: NodeActorOptions,
  { durableActors = [], runUserCode = (_, run) => run() }: NodeActorDeps,
  { durable: limits }: FlareOptions,
): ActorDefinition<HostProtocol> {
  const kinds = new Map(durableActors.map((actor) => [actor.kind, actor]))
  const code: UserCode = { kinds, run: runUserCode }
  const timeoutMs = options.limits.requestTimeoutMs + TIMEOUT_MARGIN_MS
  const usages = new Map<number, ShardUsage>()
  return defineActor({
    ...hostActor,
    create(context) {
      const shard = shardOfKey(context.self.key, options.workers)
      const usage = usages.get(shard) ?? new ShardUsage(shard, [...kinds.keys()])
      usages.set(shard, usage)
      return new HostActor(context, { code, limits, usage, timeoutMs })
    },
  })
}

class HostActor implements Actor<HostProtocol> {
  handlers: Handlers<HostProtocol>
  readonly #context: Context
  readonly #deps: Dependencies
  readonly #date = new DateVerification()
  readonly #openTimer: Timer
  /** Of the current attempt to open, and of the host that results from it. */
  #scope: ScopedContext
  #host: Host | undefined

  constructor(context: Context, deps: Dependencies) {
    this.#context = context
    this.#deps = deps
    this.#scope = new ScopedContext(context)
    this.#openTimer = context.createTimer(() => this.#open())
    this.handlers = { ...OPENING, close: () => this.#close() }
    this.#open()
  }

  inspect(): object {
    return this.#host?.inspect() ?? {}
  }

  #open(): void {
    const context = new ScopedContext(this.#context)
    const { timeoutMs, ...deps } = this.#deps
    const { node, key } = context.self
    const reopen = (): void => {
      this.#close()
      this.#openTimer.start(RETRY_MS)
    }
    this.#scope = context
    context.ask(regionActor.ref(node, key), { kind: 'status' }, { timeoutMs }, (status) => {
      if (!status.ok || !status.value.serving || this.#date.isPending(context)) {
        reopen()
        return
      }
      const region = new RegionClient(context, status.value.descriptor, timeoutMs)
      const row = headerRow(region.from)
      region.get([row], (rows) => {
        if (!rows.ok) {
          reopen()
          return
        }
        const header = rows.value.get(row)
        this.#host = new Host({ ...deps, context, region, header, onStale: reopen })
        this.handlers = { ...this.handlers, ...this.#host.handlers }
      })
    })
  }

  #close(): void {
    this.#openTimer.cancel()
    this.#scope.close()
    this.#host?.close()
    this.#host = undefined
    this.#deps.usage.remove(this.#context)
    this.handlers = { ...this.handlers, ...OPENING }
  }
}
