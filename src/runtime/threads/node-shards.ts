/**
 * Manages all shards of a node from the main thread: it runs shard 0, supervises the worker shards,
 * the user shards and the listener thread, connects them to each other, and routes link frames by
 * their header.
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
import type { ActorProcess } from './actor-process.ts'
import type { MeshChannel, ShardDeps, StoreHandle } from './deps.ts'
import type { WorkerModule } from './pool.ts'
import {
  type Batch,
  type ControlResponse,
  ControlServer,
  type LinkFrame,
  type ShardTask,
  serveShard,
  type ToMain,
  TRANSFER_BYTES,
} from './protocol.ts'
import { ShardSupervisor } from './shard-supervisor.ts'
import { Mesh, ShardRunner } from './thread-platform.ts'
import { UserShard, type UserShardDeps } from './user-shard.ts'
import type { NewTask } from './worker-handle.ts'

export interface NodeShardsOptions extends ShardLayout {
  readonly node: NodeName
  /** Required if there are workers. */
  readonly module?: WorkerModule
  /** Required with `hasListenerThread`. */
  readonly listenerModule?: WorkerModule
  /** Plain data, passed to each worker as `WorkerTask.config`. */
  readonly config: unknown
  /** The dependencies of shard 0. */
  readonly deps: ShardDeps
  /** Enables the fault injection requests. */
  readonly faults: boolean
  /**
   * The restart policy of worker shards. The default allows a system thread 5 crashes per minute.
   */
  readonly restart?: RestartPolicy
  /** A worker that does not respond for this long is logged. It is later replaced. */
  readonly watchdogMs?: number
  /** Required by `replaceUserThreads`, which starts them. */
  readonly users?: UserShardDeps
  onEvent?(shard: number, event: ActorEvent): void
  /** Exits the process with this message. */
  fatal(reason: string): never
}

const RESTART: RestartPolicy = { delayMs: 100, maxDelayMs: 5000, intensity: 5, periodMs: 60_000 }
const WATCHDOG_MS = 5000
/** This is far more than the time that a server gives to the calls in flight. */
const CLOSE_SERVERS_MS = 10_000
/** How long `poll` waits for a user thread or the listener thread. */
const POLL_MS = 250

export class NodeShards implements LinkEvents {
  readonly #options: NodeShardsOptions
  readonly #control = new ControlServer()
  readonly #peers = new Map<NodeName, ShardLayout>()
  readonly #supervisors = new Map<number, ShardSupervisor>()
  readonly #users = new Map<number, UserShard>()
  /** The unanswered requests of `poll` to those threads, by name and shard. */
  readonly #polls = new Map<string, Promise<void>>()
  /** The latest call of `announce` for each name. */
  readonly #announcements = new Map<string, object>()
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
    this.#mesh = new Mesh(
      options.deps.frames,
      (batch) => this.#users.get(batch.shard)?.send(batch),
      (tuples) => this.#main.shard.receive(tuples),
    )
    this.#main = new ShardRunner(options.deps, this.#platformOptions(), store, this.#mesh)
    serveShard(this.#control, this.#main.shard, options.faults)
    const { module, listenerModule, restart = RESTART } = options
    for (let shard = 1; shard <= options.workers; shard++) {
      this.#supervisors.set(shard, this.#supervise(shard, module, restart))
    }
    // A client that can crash this thread must not be able to stop the node that way.
    const always = { ...restart, intensity: Number.POSITIVE_INFINITY }
    for (const shard of this.#listenerShards) {
      this.#supervisors.set(shard, this.#supervise(shard, listenerModule, always))
    }
  }

  get shard(): Shard {
    return this.#main.shard
  }

  /** For callers on the main thread. */
  get external(): ExternalCaller {
    return this.#main.shard.external
  }

  /** The number of threads that have crashed with the store open. */
  get crashes(): number {
    let crashes = 0
    for (const [shard, supervisor] of this.#supervisors) {
      if (shard <= this.#options.workers) crashes += supervisor.crashes
    }
    return crashes
  }

  get hasUserThreads(): boolean {
    return this.#users.size > 0
  }

  /** The most processes that one user shard has retired, and that have not finished. */
  get retiredProcesses(): number {
    return Math.max(0, ...[...this.#users.values()].map((user) => user.retiredProcesses))
  }

  /** The resident memory of the user shards' processes, including the retired ones. */
  get userBytes(): number {
    return [...this.#users.values()].reduce((sum, user) => sum + user.residentBytes, 0)
  }

  /** Moves the user shards to these processes, or else to new ones. See `UserShard.replace`. */
  async replaceUserThreads(processes: readonly ActorProcess[]): Promise<void> {
    const replace = (shard: number, index: number): Promise<void> => {
      const user = this.#users.get(shard) ?? this.#superviseUser(shard)
      this.#users.set(shard, user)
      return user.replace(processes[index])
    }
    await Promise.all(userShards(this.#options).map(replace))
  }

  /** Makes a request of the user shards' retired processes, and ignores the responses. */
  tellRetired(name: string, data: unknown): void {
    for (const user of this.#users.values()) user.tellRetired(name, data)
  }

  /** See `UserShard.finish`. */
  async finishUserThreads(): Promise<void> {
    await Promise.all([...this.#users.values()].map((user) => user.finish()))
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
      if (this.#threadOf(shard) !== undefined) this.#forward(shard, peer.name, frame)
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
    const thread = this.#threadOf(shard)
    if (thread === undefined) return Promise.resolve({ ok: false, reason: `no shard ${shard}` })
    return thread.request(name, data)
  }

  /** Sends a control request to every shard, and returns their responses. */
  requestAll(name: string, data?: unknown): Promise<ControlResponse[]> {
    const shards = [0, ...this.#supervisors.keys(), ...this.#users.keys()]
    return Promise.all(shards.map((shard) => this.request(shard, name, data)))
  }

  /** Like `requestAll`, but only to shard 0 and the workers, in shard order. */
  requestSystem(name: string, data?: unknown): Promise<ControlResponse[]> {
    const length = this.#options.workers + 1
    return Promise.all(Array.from({ length }, (_, shard) => this.request(shard, name, data)))
  }

  /** Like `requestAll`, but only to the shards that may serve a port. */
  requestServers(name: string, data?: unknown): Promise<ControlResponse[]> {
    const shards = [0, ...this.#supervisors.keys()]
    return Promise.all(shards.map((shard) => this.request(shard, name, data)))
  }

  /**
   * Like `requestServers`, for a value that no such shard may miss. A thread that is just starting
   * has neither the value nor a handler, so this repeats the request until all have accepted it, or
   * a later value has replaced it. Resolves after the first attempt.
   */
  async announce(name: string, data: unknown): Promise<void> {
    const announcement = {}
    this.#announcements.set(name, announcement)
    const responses = await this.requestServers(name, data)
    if (responses.every(({ ok }) => ok)) return
    setTimeout(() => {
      if (this.#announcements.get(name) === announcement) void this.announce(name, data)
    }, POLL_MS).unref()
  }

  /**
   * Like `requestAll`, but waits only briefly for a user thread or the listener thread, whose
   * response may therefore come after the promise has resolved. Until it does, that thread is not
   * asked again.
   */
  async poll(
    name: string,
    onResponse: (response: ControlResponse, shard: number) => void,
  ): Promise<void> {
    const others = [...this.#users.keys(), ...this.#listenerShards].map((shard) => {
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
    const patience = Promise.race([Promise.all(others), sleep(POLL_MS, undefined, { ref: false })])
    for (const [shard, response] of (await this.requestSystem(name)).entries())
      onResponse(response, shard)
    await patience
  }

  /** Resolves once the calls in flight have been answered or cut off. */
  async closeServers(): Promise<void> {
    // A thread whose actor loops for ever never answers, and must not keep the node from stopping.
    const deadline = sleep(CLOSE_SERVERS_MS, undefined, { ref: false })
    const threads = Promise.race([this.requestServers('close-servers'), deadline])
    await Promise.all([this.#main.closeServers(), threads])
  }

  /**
   * Closes all servers, ends the actor processes, drains the workers and then shard 0, and finally
   * closes the store.
   */
  async stop(): Promise<void> {
    this.#announcements.clear()
    await this.closeServers()
    await Promise.all([...this.#users.values()].map((user) => user.stop()))
    await Promise.all([...this.#supervisors.values()].map((supervisor) => supervisor.stop()))
    await this.#main.drain()
    // A crashed thread leaves its handle open, and closing the store then would crash the process.
    if (this.crashes === 0) await this.#main.closeStore()
  }

  async #start(): Promise<void> {
    this.#main.start()
    await Promise.all([...this.#supervisors.values()].map((supervisor) => supervisor.start()))
    await this.#main.openServers(this.#control)
  }

  get #listenerShards(): readonly number[] {
    return this.#options.hasListenerThread ? [lastShard(this.#options)] : []
  }

  #threadOf(shard: number): ShardSupervisor | UserShard | undefined {
    return this.#supervisors.get(shard) ?? this.#users.get(shard)
  }

  #supervise(
    shard: number,
    module: WorkerModule | undefined,
    restart: RestartPolicy,
  ): ShardSupervisor {
    const { deps, watchdogMs = WATCHDOG_MS } = this.#options
    return new ShardSupervisor({
      shard,
      module: must(module, 'worker shards need a module to run'),
      restart,
      watchdogMs,
      log: deps.log,
      createTask: () => this.#createWorkerTask(shard),
      onMessage: (message) => this.#onMessage(shard, message),
      onCrash: () => deps.meter.count('plasma_shard_crashes_total'),
      fatal: (reason) => this.#options.fatal(reason),
    })
  }

  #superviseUser(shard: number): UserShard {
    const { users, deps, restart = RESTART } = this.#options
    return new UserShard({
      deps: must(users, 'user shards need processes to run in'),
      shard,
      restart,
      log: deps.log,
      createTask: (config) => {
        // The new process may be unable to offer shortcuts.
        for (const [to, worker] of this.#supervisors)
          worker.send({ type: 'shortcut', shard: to, from: shard, path: '', isTaken: false })
        return this.#createTask(shard, config)
      },
      onMessage: (message) => this.#onMessage(shard, message),
    })
  }

  #createTask(shard: number, config: unknown): ShardTask {
    const { node, workers, userThreads, hasListenerThread } = this.#options
    const { faults, watchdogMs = WATCHDOG_MS } = this.#options
    const heartbeatMs = watchdogMs / 5
    return {
      node,
      shard,
      workers,
      userThreads,
      hasListenerThread,
      faults,
      config,
      peers: [...this.#peers],
      heartbeatMs,
    }
  }

  /** It has new channels to all other shards of this process. */
  #createWorkerTask(shard: number): NewTask {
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
    return { ...this.#createTask(shard, this.#options.config), mesh }
  }

  #onMessage(shard: number, message: ToMain): void {
    switch (message.type) {
      case 'batch':
        this.#relay(message)
        break
      case 'shortcut':
        this.#threadOf(message.shard)?.send(message)
        break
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

  #relay(message: Batch): void {
    if (message.shard === 0) this.#mesh.receive(message.batch)
    else this.#threadOf(message.shard)?.send(message, [message.batch.buffer as ArrayBuffer])
  }

  #platformOptions() {
    const { node, workers, userThreads, hasListenerThread } = this.#options
    return {
      node,
      shard: 0,
      workers,
      userThreads,
      hasListenerThread,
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
      else this.#threadOf(shard)?.send({ type: 'unsent', frame })
    }
  }

  #forward(shard: number, from: NodeName, frame: Bytes): void {
    // A transfer detaches the entire buffer, which the link may still be reading into.
    const exact = exactBytes(frame)
    const transfer = exact.length > TRANSFER_BYTES ? [exact.buffer as ArrayBuffer] : []
    this.#threadOf(shard)?.send({ type: 'frame', from, frame: exact }, transfer)
  }

  #reject(peer: NodeName, reason: string): void {
    this.#options.deps.log.warn({ peer, reason }, 'received a malformed frame')
    this.#links?.reject(peer, reason)
  }

  #updatePeer(name: NodeName, layout: ShardLayout | undefined): void {
    if (layout === undefined) this.#peers.delete(name)
    else this.#peers.set(name, layout)
    for (const thread of [...this.#supervisors.values(), ...this.#users.values()]) {
      thread.send({ type: 'peer', name, layout })
    }
  }
}
