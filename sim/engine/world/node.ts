/**
 * A simulated node: a disk, a clock and at most one running process, whose shards are assembled as
 * in `src/node`. A node can be crashed, paused, stopped and wiped, and can lose a single shard.
 *
 * All work of a process goes through `#run`, which defers it while the process is paused and drops
 * it once the process has exited.
 */

import { groupRange } from '../../../src/actors/chainfire/state-keys.ts'
import { handOverLeadership } from '../../../src/actors/failure-detector/hand-over.ts'
import { failureDetectorActor } from '../../../src/actors/failure-detector/protocol.ts'
import type { NodeActorDeps } from '../../../src/actors/options.ts'
import { AuthMarker } from '../../../src/api/chainfire/auth/marker.ts'
import { must } from '../../../src/base/assert.ts'
import { type Bytes, EMPTY } from '../../../src/base/bytes.ts'
import type { GroupId } from '../../../src/base/ids.ts'
import { type NodeName, nodeName } from '../../../src/base/ids.ts'
import type { Mark } from '../../../src/base/marks.ts'
import type { Log } from '../../../src/base/ports.ts'
import { MalformedMessage } from '../../../src/base/schema.ts'
import { VERSIONS } from '../../../src/base/versions.ts'
import type { PeerAdmission } from '../../../src/core/membership/admission.ts'
import type { ClusterConfig } from '../../../src/core/membership/identity.ts'
import { memberNamed, type Roster } from '../../../src/core/membership/roster.ts'
import type { NodeVersions } from '../../../src/core/membership/upgrade.ts'
import { decodeFrame, encodeFrames } from '../../../src/net/frame.ts'
import type { LinkEvents, LinkLane, Links } from '../../../src/net/link.ts'
import { decodeGreeting, encodeGreeting } from '../../../src/net/node-profile.ts'
import { lastShard, type ShardLayout } from '../../../src/runtime/index.ts'
import { shardOfKey } from '../../../src/runtime/placement.ts'
import type { ActorEvent } from '../../../src/runtime/platform.ts'
import { Shard, type ShardProgram } from '../../../src/runtime/shard.ts'
import { CorruptRecord, DamagedStore } from '../../../src/storage/record.ts'
import { logMoves, type StoreLimits } from '../../../src/storage/shard-store.ts'
import type { RowStore } from '../../../src/storage/store.ts'
import { groupArea, type OpenArea } from '../../../src/storage/values/area.ts'
import type { Recorder } from '../trace/recorder.ts'
import type { NodeClock } from './clock.ts'
import type { OpenShardStore, ShardStoreSetup, SimDisk } from './disk.ts'
import { emptyFiles, type IdentityFiles, RELEASES, startAdmission } from './identity-files.ts'
import type { MicrotaskDrain } from './microtasks.ts'
import type { Network } from './network.ts'
import { type ProcessServices, SimulatedPlatform } from './platform.ts'
import type { Randomness, RandomStream } from './random.ts'
import type { Scheduler } from './scheduler.ts'

interface NodeSetup extends ShardLayout {
  readonly name: NodeName
  readonly config: ClusterConfig
  /** The node runs a user's runtime actors. */
  readonly isStandalone?: boolean
  /** Set if the node lacks the base. It then decides in its place whether a peer may link. */
  readonly admits?: ((peer: string) => boolean) | undefined
  /** Returns the key of the actor that runs a Raft group. */
  actorKeyOf(group: GroupId): string
  readonly scheduler: Scheduler
  readonly microtasks: MicrotaskDrain
  readonly randomness: Randomness
  readonly network: Network
  readonly disk: SimDisk
  readonly segmentLimits: StoreLimits
  /** The group whose large values are in files. */
  readonly valueGroup: GroupId
  /** Returns the services' areas of large values, for a shard of the running program. */
  valueAreasOf(shard: number): OpenArea[]
  readonly clock: NodeClock
  readonly log: Log
  /** Builds the program that the shards of a process run. */
  program(deps: NodeActorDeps): ShardProgram
  readonly events: NodeEvents
  readonly recorder?: Recorder | undefined
}

interface NodeEvents {
  mark(name: Mark): void
  actor(event: ActorEvent): void
  onShardStart(shard: Shard, number: number): void
  /** The shard has crashed, alone or with its process. */
  onShardEnd(shard: Shard): void
  /** Called after each turn of a shard, and after an input that has outlasted its turn. */
  onTurn(shard: Shard): void
  /** Encoded envelopes are sent to another node, in these frames. */
  onTransmit(envelopes: readonly unknown[], frames: readonly Bytes[]): void
  onDiskRaised(): void
  /** An actor presented a roster as committed. */
  onRosterSeen(roster: Roster): void
  /** The roster is about to replace the cached one. */
  onRosterCached(roster: Roster): void
  /** A link with the owner of this key came up, or delivered a frame. */
  onPeerInput(key: string): void
  onViolation(invariant: string, message: string): void
  /** The process exited with a fatal error. */
  onExit(node: SimNode, reason: string): void
  /** An unexpected exception reached the platform. */
  onError(node: SimNode, error: unknown): void
}

/** Thrown by `fatal` to unwind the stack of the exiting process. */
export class ProcessExit extends Error {
  override readonly name = 'ProcessEnded'
}

interface Process {
  readonly number: number
  readonly store: RowStore
  readonly closeStore: () => void
  readonly openShard: (setup: ShardStoreSetup) => OpenShardStore
  readonly shardStores: OpenShardStore[]
  readonly links: Links
  /** Decides which peers may link. A node without the base has none. */
  readonly admission: PeerAdmission | undefined
  readonly shards: (Shard | undefined)[]
  readonly peers: Map<NodeName, ShardLayout>
  /** Virtual time of the last delivery per pair of shards, used to keep deliveries in order. */
  readonly lastDeliveryUs: Map<number, number>
  /** Number of starts per shard. */
  readonly starts: number[]
  readonly deferred: (() => void)[]
  paused: boolean
  /** Set during a graceful stop. Called once for each shard that has drained. */
  drained: (() => void) | undefined
}

export class SimNode {
  setup: NodeSetup
  readonly #random: RandomStream
  /** Of the latest process. */
  authMarker = new AuthMarker()
  #running: Process | undefined
  #starts = 0
  /** The platform of the latest turn. */
  #turning: SimulatedPlatform | undefined
  #wipes = 0
  #downSinceUs = 0
  #isStore = false
  /** The last shard that may have logs of an earlier layout. Undefined if none has. */
  #lastMisplaced: number | undefined
  files: IdentityFiles
  /** Change it only while the node is down. */
  release: keyof typeof RELEASES = 'new'

  constructor(setup: NodeSetup) {
    this.setup = setup
    this.#random = setup.randomness.stream('node', setup.name)
    this.files = emptyFiles(this.#incarnation())
  }

  get name(): NodeName {
    return this.setup.name
  }

  get key(): string {
    return this.files.key
  }

  get versions(): NodeVersions {
    const { diskVersion = VERSIONS.min, roster, provisional } = this.files
    const disk = Math.max(diskVersion, (provisional?.confirmed ?? roster)?.clusterVersion ?? 0)
    return { release: this.release, ...RELEASES[this.release], disk }
  }

  /** Whether the node started as a store, and so hosts only regions. */
  get isStore(): boolean {
    return this.#isStore
  }

  /** Undefined while the node is up. */
  get downSinceUs(): number | undefined {
    return this.up ? undefined : this.#downSinceUs
  }

  get up(): boolean {
    return this.#running !== undefined
  }

  get paused(): boolean {
    return this.#running?.paused === true
  }

  get shards(): readonly (Shard | undefined)[] {
    return this.#running?.shards ?? []
  }

  /** Number of times the disk was wiped. */
  get wipes(): number {
    return this.#wipes
  }

  /** Identifies the current process. Increases with every start. */
  get process(): number {
    return this.#starts
  }

  /** `rejoin` has an effect only on an empty data directory. */
  start(rejoin = false): void {
    if (this.#running !== undefined) return
    const { disk, network, name, workers, userThreads, config, isStandalone, admits } = this.setup
    const number = ++this.#starts
    // This exposes actors that store `nowMs`, or that compare it between nodes.
    if (isStandalone) this.setup.clock.restartMonotonic(this.#random.below(1_000_000))
    this.setup.recorder?.spans.setDown(name, false)
    const { roster } = this.files
    if (roster === undefined) this.files.rejoined = rejoin
    this.#isStore = roster !== undefined && memberNamed(roster, name)?.role === 'store'
    const { store, openShard, close } = disk.open((task) => this.#run(number, 'disk', task))
    const identity = {
      name,
      publicKey: this.key,
      incarnation: this.#incarnation(),
      shards: workers,
      userThreads,
      clientUrl: '',
    }
    const shards = Array.from<Shard | undefined>({ length: lastShard(this.setup) + 1 })
    const links = network.attach(name, {
      identity,
      events: this.#linkEvents(number),
      greeting: () => this.greeting(),
      admits: (greeting, peer) => (admits ? admits(peer) : this.admits(greeting)),
      run: (kind, task) => this.#run(number, kind, task),
    })
    this.authMarker = new AuthMarker()
    this.#running = {
      number,
      store,
      closeStore: close,
      openShard,
      shardStores: [],
      links,
      admission: admits
        ? undefined
        : startAdmission(this.files, {
            name,
            start: `${name}/${number}`,
            address: name,
            config,
            release: this.release,
            rejoin: rejoin && roster === undefined,
            onRoster: this.setup.events.onRosterCached,
            report: this.setup.events.onViolation,
          }),
      shards,
      peers: new Map(),
      lastDeliveryUs: new Map(),
      starts: [],
      deferred: [],
      paused: false,
      drained: undefined,
    }
    const startShards = (): void => {
      const program = this.#program(number)
      for (const shard of shards.keys()) this.#startShard(number, shard, program)
    }
    this.#run(number, 'start', () => this.#placeLogs(startShards))
  }

  /** Call it only while the node is down. */
  setWorkers(workers: number): void {
    this.#lastMisplaced = Math.max(this.#lastMisplaced ?? 0, this.setup.workers, workers)
    this.setup = { ...this.setup, workers }
  }

  /** Moves each log to the shard that now runs its group, as `src/storage/level/open.ts` does. */
  #placeLogs(done: () => void): void {
    if (this.#lastMisplaced === undefined) {
      done()
      return
    }
    const running = must(this.#running, 'logs are moved by a running node')
    const opened = Array.from({ length: this.#lastMisplaced + 1 }, (_, shard) =>
      this.#openShard(running, shard, []),
    )
    const moves = logMoves(
      this.#lastMisplaced,
      (shard) => must(opened[shard], 'the shard is open').store,
      (group) => shardOfKey(this.setup.actorKeyOf(group), this.setup.workers),
    )
    const closeNext = (): void => {
      const next = opened.pop()
      if (next === undefined) {
        this.#lastMisplaced = undefined
        done()
      } else next.store.close(closeNext)
    }
    const moveNext = (error?: Error): void => {
      if (error !== undefined) this.#exit(error.message)
      const [store, ops = []] = moves.next().value ?? []
      if (store === undefined) closeNext()
      else store.writeLog(ops, moveNext)
    }
    moveNext()
  }

  #exit(reason: string): never {
    this.setup.events.onExit(this, reason)
    throw new ProcessExit(reason)
  }

  /**
   * A store that cannot confirm its roster does not pass it on. A replica confirms it from its log.
   */
  get spreadsRoster(): boolean {
    return !this.isStore || this.files.provisional === undefined
  }

  /** Returns the running process's handshake message. */
  greeting(): Bytes {
    const { admission } = must(this.#running, 'a handshake requires a running node')
    if (admission === undefined) return EMPTY
    return encodeGreeting({
      profile: admission.profile(this.setup.clock.monotonicMs()),
      tuning: [],
    })
  }

  /**
   * Whether the running process accepts a link with this peer. The handshake can also make the
   * process exit.
   */
  admits(greeting: Bytes): boolean {
    const { profile } = decodeGreeting(greeting)
    const decision = this.#running?.admission?.admit(profile, this.setup.clock.monotonicMs())
    this.#obeyAdmission(decision?.type === 'exit' ? decision.reason : undefined)
    return decision?.type === 'accept'
  }

  /**
   * Simulates SIGKILL or power loss. The disk decides which unsynced writes survive. Unless the
   * process `closesLinks`, its peers notice only through a timeout.
   */
  crash(closesLinks = false): void {
    const running = this.#running
    if (running === undefined) return
    this.#running = undefined
    this.#downSinceUs = this.setup.scheduler.nowUs
    this.setup.recorder?.spans.setDown(this.name, true)
    for (const shard of running.shards) if (shard) this.#kill(shard)
    running.closeStore()
    this.setup.network.detach(this.name, closesLinks)
  }

  /** Stops gracefully, as `src/node/start.ts` does: hands over its leaderships, and then drains. */
  stop(done: () => void): void {
    const running = this.#running
    const main = running?.shards[0]
    // A node without the base has no failure detector.
    if (running === undefined || main?.inspectActor(failureDetectorActor, '0') === undefined) {
      this.drain(done)
      return
    }
    const { name: node, workers, scheduler } = this.setup
    const drain = () => this.#running === running && this.drain(done)
    handOverLeadership(main.external, { node, workers }, () =>
      scheduler.after(10, { node, kind: 'handed-over' }, drain),
    )
  }

  /** Drains every shard, exits, then calls `done`. */
  drain(done: () => void): void {
    const running = this.#running
    if (running === undefined) return
    let remaining = running.shards.length
    const drained = (): void => {
      if (--remaining > 0 || this.#running !== running) return
      this.crash(true)
      done()
    }
    running.drained = drained
    this.#run(running.number, 'stop', () => {
      for (const shard of running.shards) {
        if (shard) shard.drain(drained)
        else drained()
      }
    })
  }

  /** True between `drain` and the exit, while the node only waits for its disk. */
  get isStopping(): boolean {
    return this.#running?.drained !== undefined
  }

  /** Simulates SIGSTOP and SIGCONT. */
  pause(paused: boolean): void {
    const running = this.#running
    if (running === undefined || running.paused === paused) return
    running.paused = paused
    this.setup.network.pause(this.name, paused)
    if (paused) return
    for (const task of running.deferred.splice(0)) this.#run(running.number, 'resumed', task)
  }

  /** Kills a worker or a user thread, and restarts it once the disk has no pending writes. */
  crashShard(shard: number): void {
    const running = this.#running
    const dead = running?.shards[shard]
    if (running === undefined || dead === undefined) return
    const isDraining = running.drained !== undefined && !dead.ended
    this.#kill(dead)
    running.shardStores[shard]?.close()
    running.shards[shard] = undefined
    // A graceful stop must not wait for the dead shard.
    if (isDraining) running.drained?.()
    if (running.drained !== undefined) return
    const { scheduler } = this.setup
    const restart = (): void => {
      if (this.#running !== running) return
      if (this.setup.disk.pending.queued + this.setup.disk.pending.syncing > 0) {
        scheduler.after(500, { node: this.name, kind: 'shard.exit' }, restart)
        return
      }
      this.#run(running.number, 'shard.start', () => {
        this.#startShard(running.number, shard, this.#program(running.number))
      })
    }
    scheduler.after(
      20_000 + this.#random.below(60_000),
      { node: this.name, kind: 'shard.exit' },
      restart,
    )
  }

  /**
   * Runs a task in the node's process: now, or when the paused process resumes. The task is dropped
   * if the node is down.
   */
  run(task: () => void): void {
    this.#run(this.#starts, 'client', task)
  }

  /** Call it during a turn. See `SimulatedPlatform.spend`. */
  spend(us: number): void {
    this.#turning?.spend(us)
  }

  /** Crashes the node and erases its disk. It restarts with the same name and a new incarnation. */
  wipe(): void {
    this.crash()
    this.#wipes++
    this.files = emptyFiles(this.#incarnation())
    this.setup.disk.wipe()
  }

  #incarnation(): string {
    return `${this.name}-${this.#wipes}`.padEnd(32, '0')
  }

  #program(number: number): ShardProgram {
    const { admission, store } = must(this.#running, 'a program requires a running node')
    const { scheduler, clock, events } = this.setup
    const onMainThread = (task: () => void): void =>
      void scheduler.after(
        this.#random.longTailed(10, 300),
        { node: this.name, kind: 'roster' },
        () => this.#run(number, 'roster', task),
      )
    return this.setup.program({
      disk: () => store.stats(),
      authMarker: this.authMarker,
      roster: () => admission?.roster,
      confirmedRoster: () => admission?.confirmedRoster,
      versions: () => this.versions,
      raiseDiskVersion: (version) =>
        onMainThread(() => {
          if (this.setup.disk.freeBytes === 0) return
          this.files.diskVersion = version
          events.onDiskRaised()
        }),
      saveRoster: (roster, from) => {
        events.onRosterSeen(roster)
        onMainThread(() =>
          this.#obeyAdmission(admission?.update(roster, clock.monotonicMs(), from)),
        )
      },
    })
  }

  /** Exits if there is a reason. Otherwise closes the links that the roster no longer admits. */
  #obeyAdmission(exitReason: string | undefined): void {
    const running = this.#running
    if (exitReason !== undefined) {
      this.setup.events.onExit(this, exitReason)
      this.crash()
      return
    }
    for (const name of running?.admission?.revoked() ?? []) {
      running?.links.reject(nodeName(name), 'the node is no longer a member')
    }
  }

  #startShard(number: number, shard: number, program: ShardProgram): void {
    const running = this.#running
    if (running === undefined || running.number !== number) return
    const start = running.starts[shard] ?? 0
    running.starts[shard] = start + 1
    // Each start needs its own random stream, or a restarted shard would reuse its old generations.
    const entity = `${this.name}/${number}/${shard}${start === 0 ? '' : `/${start}`}`
    const { valueGroup, workers, segmentLimits } = this.setup
    const areas = this.setup.valueAreasOf(shard)
    if (shardOfKey(valueGroup, workers) === shard)
      areas.push(groupArea(groupRange(valueGroup), segmentLimits.largeBytes))
    const opened = this.#openShard(running, shard, areas)
    opened.store.checkValueFiles((error) => {
      if (error instanceof DamagedStore) throw error
    })
    opened.store.startReclaiming()
    running.shardStores[shard] = opened
    // A node without the base runs no group that could write to an area.
    if (areas.length > 0 && !this.setup.admits) this.#checkGarbageLater(number, shard, opened)
    const platform = new SimulatedPlatform(this.#services(number), shard, opened.store, {
      random: this.setup.randomness.stream('random', entity),
      delays: this.setup.randomness.stream('turns', entity),
    })
    const instance =
      this.setup.recorder?.inputs.createShard(platform, program) ?? new Shard(platform, program)
    running.shards[shard] = instance
    instance.start()
    this.setup.events.onShardStart(instance, shard)
  }

  /** Repeats the check for as long as this store is open, as `src/storage/level/open.ts` does. */
  #checkGarbageLater(number: number, shard: number, opened: OpenShardStore): void {
    const { scheduler, segmentLimits } = this.setup
    const check = (): void => {
      if (this.#running?.shardStores[shard] !== opened) return
      opened.store.checkGarbage()
      this.#checkGarbageLater(number, shard, opened)
    }
    const event = { node: this.name, kind: 'disk.garbage' }
    scheduler.after(segmentLimits.checkMs * 1000, event, () => this.#run(number, 'garbage', check))
  }

  #kill(shard: Shard): void {
    shard.kill()
    this.setup.events.onShardEnd(shard)
  }

  /** Exits if the store is damaged, as `src/storage/level/open.ts` does. */
  #openShard(running: Process, shard: number, areas: readonly OpenArea[]): OpenShardStore {
    const { segmentLimits: limits, events } = this.setup
    try {
      return running.openShard({ shard, limits, areas, mark: events.mark })
    } catch (error) {
      if (!(error instanceof DamagedStore || error instanceof CorruptRecord)) throw error
      this.#exit(`${error.message}; start with --rejoin`)
    }
  }

  #services(number: number): ProcessServices {
    const { scheduler, clock, log, workers, userThreads, events } = this.setup
    const running = (): Process | undefined =>
      this.#running?.number === number ? this.#running : undefined
    return {
      scheduler,
      node: this.name,
      workers,
      userThreads,
      clock,
      log,
      run: (kind, task) => this.#run(number, kind, task),
      turn: (platform) => {
        const shard = running()?.shards[platform.shard]
        if (shard === undefined) return
        this.#turning = platform
        shard.turn()
        events.onTurn(shard)
      },
      afterMicrotasks: (index, callback) =>
        this.setup.microtasks.afterDrain(() =>
          this.#run(number, 'microtasks', () => {
            callback()
            const shard = running()?.shards[index]
            if (shard !== undefined) events.onTurn(shard)
          }),
        ),
      post: (from, to, envelopes, sentUs) => this.#post(number, from, to, envelopes, sentUs),
      transmit: (from, to, shard, lane, envelopes) => {
        // A user's protocol must cope with the loss or delay of each single message.
        const batches = this.setup.admits ? envelopes.map((envelope) => [envelope]) : [envelopes]
        const frames = batches.flatMap((batch) => this.#encode(shard, lane, batch))
        events.onTransmit(envelopes, frames)
        for (const frame of frames) {
          if (running()?.links.send(to, lane, frame) !== false) continue
          const { tuples } = decodeFrame(frame, shard)
          scheduler.after(10, { node: this.name, kind: 'unsent' }, () =>
            this.#run(number, 'unsent', () => running()?.shards[from]?.onUnsent(tuples)),
          )
        }
      },
      shardsOf: (node) => running()?.peers.get(node),
      report: (event) => events.actor(event),
      mark: (name) => events.mark(name),
      fatal: (reason) => this.#exit(reason),
    }
  }

  /** A real node would only log a message that is too long for a frame, and drop it. */
  #encode(shard: number, lane: LinkLane, envelopes: readonly unknown[]): Bytes[] {
    try {
      return encodeFrames(shard, lane, envelopes)
    } catch (error) {
      this.setup.events.onViolation('frame', `${this.name} cannot send: ${String(error)}`)
      return []
    }
  }

  #linkEvents(number: number): LinkEvents {
    const running = (): Process | undefined =>
      this.#running?.number === number ? this.#running : undefined
    return {
      up: (peer) => {
        this.setup.events.onPeerInput(peer.publicKey)
        running()?.peers.set(peer.name, { workers: peer.shards, userThreads: peer.userThreads })
        running()?.admission?.linkUp(
          decodeGreeting(peer.greeting).profile,
          this.setup.clock.monotonicMs(),
        )
      },
      down: (peer) => {
        running()?.peers.delete(peer.name)
        running()?.admission?.linkDown(peer.name, this.setup.clock.monotonicMs())
      },
      frame: (peer, _lane: LinkLane, bytes) => {
        this.setup.events.onPeerInput(peer.publicKey)
        this.#onFrame(running(), peer.name, bytes)
      },
    }
  }

  /** Delivers a frame from a peer. A malformed frame closes the connection. */
  #onFrame(running: Process | undefined, peer: NodeName, bytes: Bytes): void {
    try {
      const { shard, tuples } = decodeFrame(bytes, lastShard(this.setup))
      running?.shards[shard]?.receive(tuples, peer)
    } catch (error) {
      if (!(error instanceof MalformedMessage)) throw error
      this.setup.events.onError(this, error)
      running?.links.reject(peer, error.message)
    }
  }

  #post(
    number: number,
    from: number,
    to: number,
    envelopes: readonly unknown[],
    sentUs: number,
  ): void {
    const running = this.#running
    if (running === undefined) return
    const { scheduler } = this.setup
    const shardPair = from * 16 + to
    const due = sentUs + this.#random.longTailed(10, 300)
    const deliveryUs = Math.max(due, (running.lastDeliveryUs.get(shardPair) ?? sentUs) + 1)
    running.lastDeliveryUs.set(shardPair, deliveryUs)
    const label = { node: this.name, kind: 'post', digest: shardPair * 4096 + envelopes.length }
    scheduler.at(deliveryUs, label, () => {
      this.#run(number, 'post', () => this.#running?.shards[to]?.receive(envelopes))
    })
  }

  #run(number: number, _kind: string, task: () => void): void {
    const running = this.#running
    if (running === undefined || running.number !== number) return
    if (running.paused) {
      running.deferred.push(task)
      return
    }
    try {
      task()
    } catch (error) {
      if (error instanceof ProcessExit) this.crash()
      else this.setup.events.onError(this, error)
    }
  }
}
