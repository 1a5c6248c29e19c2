/**
 * Manages all shards of a node from the main thread: it runs shard 0, supervises the worker shards,
 * connects them to each other, and routes link frames by their header.
 *
 * The store is opened here before any worker opens it, and closed after all workers have closed it.
 * If a worker crashed with the store open, it is never closed.
 */

import { setTimeout as sleep } from 'node:timers/promises'
import { MessageChannel } from 'node:worker_threads'
import { must } from '../../base/assert.ts'
import { type Bytes, exactBytes, ownBytes } from '../../base/bytes.ts'
import type { NodeName } from '../../base/ids.ts'
import type { LinkEvents, LinkLane, Links, PeerIdentity } from '../../net/link.ts'
import type { RestartPolicy } from '../actor.ts'
import type { ExternalCaller } from '../external.ts'
import { lastShard, type ShardLayout, userShards } from '../placement.ts'
import type { ActorEvent } from '../platform.ts'
import type { Shard } from '../shard.ts'
import { Backlog } from './backlog.ts'
import type { MeshChannel, ShardDeps, StoreHandle } from './deps.ts'
import {
  type ControlResponse,
  ControlServer,
  type LinkFrame,
  serveShard,
  type ToMain,
  TRANSFER_BYTES,
} from './protocol.ts'
import { type ActivityWatch, ShardSupervisor, USER_HEAP } from './shard-supervisor.ts'
import { SpareThread, type WorkerModule } from './spare-thread.ts'
import { Mesh, ShardRunner } from './thread-platform.ts'
import type { NewTask } from './worker-handle.ts'

export interface NodeShardsOptions extends ShardLayout {
  readonly node: NodeName
  /** Required if there is more than one shard. */
  readonly module?: WorkerModule
  /** Plain data, passed to each worker as `WorkerTask.config`. */
  readonly config: unknown
  /** The dependencies of shard 0. */
  readonly deps: ShardDeps
  /** Enables the fault injection requests. */
  readonly faults: boolean
  /** The restart policy of worker shards. The default allows a system thread 5 crashes per minute. */
  readonly restart?: RestartPolicy
  /** A worker that does not respond for this long is logged. */
  readonly watchdogMs?: number
  /** The user threads start only with `replaceUserThreads`. */
  readonly defersUserThreads?: boolean
  /** Required if there are user threads. */
  readonly activities?: ActivityWatch
  onEvent?(shard: number, event: ActorEvent): void
  /** Exits the process with this message. */
  fatal(reason: string): never
}

const RESTART: RestartPolicy = { delayMs: 100, maxDelayMs: 5000, intensity: 5, periodMs: 60_000 }
const WATCHDOG_MS = 5000
/** A thread that takes longer than this to stop is terminated. */
const STOP_MS = { system: 10_000, user: 3000 }
/** How long `poll` waits for a user thread. */
const POLL_MS = 250

export class NodeShards implements LinkEvents {
  readonly #options: NodeShardsOptions
  readonly #control = new ControlServer()
  readonly #peers = new Map<NodeName, ShardLayout>()
  readonly #supervisors = new Map<number, ShardSupervisor>()
  /** The unanswered requests of `poll` to user threads, by name and shard. */
  readonly #polls = new Map<string, Promise<void>>()
  readonly #backlog: Backlog
  readonly #mesh: Mesh
  readonly #main: ShardRunner
  #links: Links | undefined

  /** Opens the store and starts every shard. Resolves when all of them serve clients. */
  static async start(options: NodeShardsOptions): Promise<NodeShards> {
    const store = await options.deps.openStore()
    const shards = new NodeShards(options, store)
    await shards.#start()
    return shards
  }

  constructor(options: NodeShardsOptions, store: StoreHandle) {
    this.#options = options
    this.#backlog = new Backlog(options)
    this.#mesh = new Mesh(options.deps.frames, this.#backlog, (tuples) =>
      this.#main.shard.receive(tuples),
    )
    this.#main = new ShardRunner(options.deps, this.#platformOptions(), store, this.#mesh)
    serveShard(this.#control, this.#main.shard, options.faults)
    const last = options.defersUserThreads ? options.workers : lastShard(options)
    for (let shard = 1; shard <= last; shard++) {
      this.#supervisors.set(shard, this.#supervise(shard))
    }
  }

  get shard(): Shard {
    return this.#main.shard
  }

  /** For callers on the main thread. */
  get external(): ExternalCaller {
    return this.#main.shard.external
  }

  /** The number of worker threads that have crashed. */
  get crashes(): number {
    let crashes = 0
    for (const supervisor of this.#supervisors.values()) crashes += supervisor.crashes
    return crashes
  }

  get hasUserThreads(): boolean {
    return this.#supervisors.size > this.#options.workers
  }

  /** Starts a thread for `replaceUserThreads`. */
  spareUserThread(): SpareThread {
    const module = must(this.#options.module, 'user threads need a module to run')
    return new SpareThread({ ...module, resourceLimits: USER_HEAP })
  }

  /** Stops the user threads, if they run, and starts their shards on these threads, or else on new ones. */
  async replaceUserThreads(spares: readonly SpareThread[]): Promise<void> {
    const replace = (shard: number, index: number): Promise<void> => {
      const supervisor = this.#supervisors.get(shard) ?? this.#supervise(shard)
      this.#supervisors.set(shard, supervisor)
      return supervisor.replace(STOP_MS.user, spares[index])
    }
    await Promise.all(userShards(this.#options).map(replace))
  }

  /** Sets the links for outgoing frames. Their events must be delivered to this object. */
  attach(links: Links): void {
    this.#links = links
  }

  up(peer: PeerIdentity): void {
    this.#updatePeer(peer.name, { workers: peer.shards, userThreads: peer.userThreads })
  }

  down(peer: PeerIdentity): void {
    this.#updatePeer(peer.name, undefined)
  }

  frame(peer: PeerIdentity, _lane: LinkLane, frame: Bytes): void {
    const { frames } = this.#options.deps
    try {
      const shard = frames.peekShard(frame, lastShard(this.#options))
      // Shard 0 rejects the requests for a user thread that has not started.
      if (this.#supervisors.has(shard)) this.#forward(shard, peer.name, frame)
      else {
        // Decoded values alias the frame, which may be a slice of the link's read buffer.
        const { tuples } = frames.decodeFrame(ownBytes(frame), lastShard(this.#options))
        this.#main.shard.receive(tuples, peer.name)
      }
    } catch (error) {
      this.#reject(peer.name, (error as Error).message)
    }
  }

  /** Sends a control request to one shard. See `ShardDeps.controlHandlers`. */
  request(shard: number, name: string, data?: unknown): Promise<ControlResponse> {
    if (shard === 0) return this.#control.handle(name, data)
    const supervisor = this.#supervisors.get(shard)
    if (supervisor === undefined) return Promise.resolve({ ok: false, reason: `no shard ${shard}` })
    return supervisor.request(name, data)
  }

  /** Sends a control request to every shard, and returns the responses in shard order. */
  requestAll(name: string, data?: unknown): Promise<ControlResponse[]> {
    const shards = [0, ...this.#supervisors.keys()]
    return Promise.all(shards.map((shard) => this.request(shard, name, data)))
  }

  /** Like `requestAll`, without the user threads. */
  requestSystem(name: string): Promise<ControlResponse[]> {
    const length = this.#options.workers + 1
    return Promise.all(Array.from({ length }, (_, shard) => this.request(shard, name)))
  }

  /**
   * Like `requestAll`, but waits only briefly for a user thread, whose response may therefore come
   * after the promise has resolved. Until it does, that thread is not asked again.
   */
  async poll(
    name: string,
    onResponse: (response: ControlResponse, shard: number) => void,
  ): Promise<void> {
    const user = [...this.#supervisors.keys()].slice(this.#options.workers).map((shard) => {
      const id = `${name}/${shard}`
      const poll =
        this.#polls.get(id) ??
        this.request(shard, name).then((response) => {
          this.#polls.delete(id)
          onResponse(response, shard)
        })
      this.#polls.set(id, poll)
      return poll
    })
    const patience = Promise.race([Promise.all(user), sleep(POLL_MS, undefined, { ref: false })])
    for (const [shard, response] of (await this.requestSystem(name)).entries())
      onResponse(response, shard)
    await patience
  }

  /** Resolves once the calls in flight have been answered or cut off. */
  async closeServers(): Promise<void> {
    await Promise.all([this.#main.closeServers(), this.requestSystem('close-servers')])
  }

  /** Closes all servers, drains the user threads, the workers and then shard 0, and finally closes the store. */
  async stop(): Promise<void> {
    await this.closeServers()
    const workers = [...this.#supervisors.values()]
    const userThreads = workers.splice(this.#options.workers)
    await Promise.all(userThreads.map((supervisor) => supervisor.stop(STOP_MS.user)))
    await Promise.all(workers.map((supervisor) => supervisor.stop(STOP_MS.system)))
    await this.#main.drain()
    // A crashed thread leaves its handle open, and closing the store then would crash the process.
    if (this.crashes === 0) await this.#main.closeStore()
  }

  async #start(): Promise<void> {
    this.#main.start()
    await Promise.all([...this.#supervisors.values()].map((supervisor) => supervisor.start()))
    await this.#main.openServers(this.#control)
  }

  #supervise(shard: number): ShardSupervisor {
    const { module, deps, workers, restart, watchdogMs = WATCHDOG_MS, activities } = this.#options
    if (module === undefined) throw new Error('worker shards need a module to run')
    return new ShardSupervisor({
      shard,
      module,
      restart: restart ?? RESTART,
      watchdogMs,
      user:
        shard > workers ? must(activities, 'user threads need a limit for handlers') : undefined,
      log: deps.log,
      createTask: () => this.#createTask(shard),
      onMessage: (message) => this.#onMessage(shard, message),
      onCrash: () => deps.meter.count('plasma_shard_crashes_total'),
      fatal: (reason) => this.#options.fatal(reason),
    })
  }

  /** Creates a worker's task, with new channels to all other shards. */
  #createTask(shard: number): NewTask {
    const { node, workers, userThreads, faults, config, watchdogMs = WATCHDOG_MS } = this.#options
    this.#backlog.clear(shard)
    const main = new MessageChannel()
    this.#mesh.connect(shard, main.port1)
    const mesh: MeshChannel[] = [{ shard: 0, port: main.port2 }]
    for (const [other, supervisor] of this.#supervisors) {
      // A shard that is down connects to this one when it restarts.
      if (other === shard || !supervisor.running) continue
      const { port1, port2 } = new MessageChannel()
      supervisor.connect({ type: 'channel', shard, port: port1 })
      mesh.push({ shard: other, port: port2 })
    }
    const shared = { backlog: this.#backlog.counters, heartbeatMs: watchdogMs / 5 }
    return {
      node,
      shard,
      workers,
      userThreads,
      faults,
      config,
      mesh,
      peers: [...this.#peers],
      ...shared,
    }
  }

  #onMessage(shard: number, message: ToMain): void {
    switch (message.type) {
      case 'frames':
        this.#sendFrames(shard, message.frames)
        break
      case 'malformed':
        this.#reject(message.from, message.reason)
        break
      case 'event':
        this.#options.onEvent?.(shard, message.event)
        break
      default:
        break
    }
  }

  #platformOptions() {
    const { node, workers, userThreads } = this.#options
    return {
      node,
      shard: 0,
      workers,
      userThreads,
      peers: this.#peers,
      sendFrames: (frames: readonly LinkFrame[]) => this.#sendFrames(0, frames),
      report: (event: ActorEvent) => this.#options.onEvent?.(0, event),
      fatal: (reason: string) => this.#options.fatal(reason),
    }
  }

  /** A refused frame goes back to its shard, so that its requests fail before their deadline. */
  #sendFrames(shard: number, frames: readonly LinkFrame[]): void {
    for (const { to, lane, frame } of frames) {
      if (this.#links?.send(to, lane, frame)) continue
      if (shard === 0) setImmediate(() => this.#main.onUnsent(frame))
      else this.#supervisors.get(shard)?.send({ type: 'unsent', frame })
    }
  }

  #forward(shard: number, from: NodeName, frame: Bytes): void {
    if (!this.#backlog.admit(shard, frame.length)) return
    // A transfer detaches the entire buffer, which the link may still be reading into.
    const exact = exactBytes(frame)
    const transfer = exact.length > TRANSFER_BYTES ? [exact.buffer as ArrayBuffer] : []
    this.#supervisors.get(shard)?.send({ type: 'frame', from, frame: exact }, transfer)
  }

  #reject(peer: NodeName, reason: string): void {
    this.#options.deps.log.warn({ peer, reason }, 'received a malformed frame')
    this.#links?.reject(peer, reason)
  }

  #updatePeer(name: NodeName, layout: ShardLayout | undefined): void {
    if (layout === undefined) this.#peers.delete(name)
    else this.#peers.set(name, layout)
    for (const supervisor of this.#supervisors.values()) {
      supervisor.send({ type: 'peer', name, layout })
    }
  }
}
