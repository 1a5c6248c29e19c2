/**
 * The single task of a worker thread, which runs one shard until it is stopped.
 *
 * The task never rejects, because piscina would then keep the thread and its state. Errors exit the
 * thread instead.
 */

import { releaseBuffer } from '../../base/buffer-pool.ts'
import { type Bytes, exactBytes } from '../../base/bytes.ts'
import type { NodeName } from '../../base/ids.ts'
import { isUserThread, lastShard, type ShardLayout } from '../placement.ts'
import type { ActorEvent } from '../platform.ts'
import type { ShardDeps, WorkerTask } from './deps.ts'
import {
  type Batch,
  ControlServer,
  FATAL_EXIT,
  type LinkFrame,
  serveCrash,
  serveShard,
  type ToMain,
  type ToWorker,
  TRANSFER_BYTES,
} from './protocol.ts'
import { Shortcuts } from './shortcuts.ts'
import { Mesh, ShardRunner } from './thread-platform.ts'

type CreateDeps = (task: WorkerTask) => ShardDeps | Promise<ShardDeps>

/** Resolves after a graceful stop. */
export async function runWorkerShard(task: WorkerTask, createDeps: CreateDeps): Promise<void> {
  const worker = new WorkerShard(task)
  try {
    await worker.run(await createDeps(task))
  } catch (error) {
    worker.fatal(`shard ${task.shard} cannot start: ${(error as Error).message}`)
  }
}

class WorkerShard {
  readonly #task: WorkerTask
  readonly #main: WorkerTask['main']
  readonly #peers: Map<NodeName, ShardLayout>
  readonly #control = new ControlServer()
  readonly #shortcuts: Shortcuts
  #mesh: Mesh | undefined
  #runner: ShardRunner | undefined
  #frames: ShardDeps['frames'] | undefined
  #resolveStopped: () => void = () => {}

  constructor(task: WorkerTask) {
    this.#task = task
    this.#main = task.main
    this.#peers = new Map(task.peers)
    this.#shortcuts = new Shortcuts(
      task.shard,
      (message) => this.#send(message),
      (batch) => this.#mesh?.receive(batch),
    )
  }

  async run(deps: ShardDeps): Promise<void> {
    const stopped = new Promise<void>((resolve) => {
      this.#resolveStopped = resolve
    })
    const store = await deps.openStore()
    if (isUserThread(this.#task)) await this.#shortcuts.offer(this.#task.workers)
    this.#frames = deps.frames
    const mesh = new Mesh(
      deps.frames,
      (batch) => this.#relay(batch),
      (tuples) => this.#runner?.shard.receive(tuples),
    )
    this.#mesh = mesh
    const runner = new ShardRunner(deps, this.#platformOptions(), store, mesh)
    this.#runner = runner
    serveShard(this.#control, runner.shard, this.#task.faults)
    if (this.#task.faults) serveCrash(this.#control)
    this.#control.serve('close-servers', () => runner.closeServers())
    this.#control.serve('stop', () => this.#stop(runner))
    for (const { shard, port } of this.#task.mesh) mesh.connect(shard, port)
    this.#main.on('message', (message: ToWorker) => this.#onMessage(message))
    const beat = (): void =>
      this.#send({ type: 'heartbeat', residentBytes: process.memoryUsage.rss() })
    const heartbeat = setInterval(beat, this.#task.heartbeatMs)
    beat()
    runner.start()
    await runner.openServers(this.#control)
    this.#send({ type: 'ready' })
    await stopped
    clearInterval(heartbeat)
    this.#main.close()
  }

  fatal(reason: string): never {
    this.#send({ type: 'fatal', reason })
    process.exit(FATAL_EXIT)
  }

  /** Between two threads of one process, a missing channel means that the other one is down. */
  #relay(batch: Batch): void {
    const task = this.#task
    if (this.#shortcuts.post(batch)) return
    if (isUserThread(task) || isUserThread({ ...task, shard: batch.shard }))
      this.#main.postMessage(batch, [batch.batch.buffer as ArrayBuffer])
  }

  #platformOptions() {
    const { node, shard, workers, userThreads, hasListenerThread } = this.#task
    return {
      node,
      shard,
      workers,
      userThreads,
      hasListenerThread,
      peers: this.#peers,
      sendFrames: (frames: readonly LinkFrame[]) => this.#sendFrames(frames),
      report: (event: ActorEvent) => this.#send({ type: 'event', event }),
      fatal: (reason: string) => this.fatal(reason),
    }
  }

  #onMessage(message: ToWorker): void {
    switch (message.type) {
      case 'batch':
        this.#mesh?.receive(message.batch)
        break
      case 'shortcut':
        this.#shortcuts.onMessage(message)
        break
      case 'channel':
        this.#mesh?.connect(message.shard, message.port)
        break
      case 'peer':
        if (message.layout === undefined) this.#peers.delete(message.name)
        else this.#peers.set(message.name, message.layout)
        break
      case 'frame':
        this.#receiveFrame(message.from, message.frame)
        break
      case 'unsent':
        this.#runner?.onUnsent(message.frame)
        break
      case 'request':
        void this.#control.answer(message, this.#main)
        break
      case 'start':
        break
    }
  }

  #receiveFrame(from: NodeName, frame: Bytes): void {
    try {
      const tuples = this.#frames?.decodeFrame(frame, lastShard(this.#task)).tuples ?? []
      this.#runner?.shard.receive(tuples, from)
    } catch (error) {
      this.#send({ type: 'malformed', from, reason: (error as Error).message })
    }
  }

  async #stop(runner: ShardRunner): Promise<void> {
    await runner.drain()
    await runner.closeStore()
    this.#resolveStopped()
  }

  #sendFrames(frames: readonly LinkFrame[]): void {
    const exact = frames.map((link) => {
      const frame = exactBytes(link.frame)
      if (frame !== link.frame) releaseBuffer(link.frame)
      return { ...link, frame }
    })
    const large = exact.filter(({ frame }) => frame.length > TRANSFER_BYTES)
    this.#main.postMessage(
      { type: 'frames', frames: exact } satisfies ToMain,
      large.map(({ frame }) => frame.buffer as ArrayBuffer),
    )
  }

  #send(message: ToMain): void {
    this.#main.postMessage(message)
  }
}
