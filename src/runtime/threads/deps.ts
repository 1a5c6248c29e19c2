/**
 * The dependencies of a thread that runs a shard, which `src/node` provides. Functions cannot be
 * posted, so each thread builds its own from `WorkerTask.config`.
 */

import type { MessagePort } from 'node:worker_threads'
import type { Bytes } from '../../base/bytes.ts'
import type { Log, Meter } from '../../base/ports.ts'
import type { LinkLane } from '../../net/link.ts'
import type { Store } from '../../storage/store.ts'
import type { ExternalCaller } from '../external.ts'
import type { Platform } from '../platform.ts'
import type { Shard, ShardProgram } from '../shard.ts'
import type { ControlHandler, Port, ShardTask, ToMain, ToWorker } from './protocol.ts'

/** See net/frame.ts. Decoding throws on malformed input. */
export interface FrameCodec {
  encodeFrames(shard: number, lane: LinkLane, tuples: readonly unknown[]): Bytes[]
  /** Returns the frame's target shard. `lastShard` is the highest on this node. */
  peekShard(frame: Bytes, lastShard: number): number
  decodeFrame(frame: Bytes, lastShard: number): { readonly tuples: readonly unknown[] }
  /**
   * Encodes messages for another shard of this process into a new buffer. There is no size limit or
   * validation.
   */
  encodeLocalBatch(tuples: readonly unknown[]): Bytes
  decodeLocalBatch(batch: Bytes): readonly unknown[]
}

export interface StoreHandle {
  readonly store: Store
  close(): Promise<void>
}

export interface ShardDeps {
  readonly program: ShardProgram
  readonly frames: FrameCodec
  readonly log: Log
  readonly meter: Meter
  /** Opens this thread's handle on the node's store. */
  openStore(): Promise<StoreHandle>
  /** By request name, in addition to the built-in `inspect`, `crash` and `throw`. */
  readonly controlHandlers?: Readonly<Record<string, ControlHandler>>
  /**
   * Opens this thread's servers once the actors run. The returned function closes them before the
   * actors are drained. An exception stops the node.
   */
  onReady?(ready: ReadyShard): Promise<CloseServers | undefined>
}

export type CloseServers = () => Promise<void>

export interface ReadyShard {
  readonly shard: Shard
  readonly external: ExternalCaller
  readonly platform: Platform
  readonly log: Log
  readonly meter: Meter
  /** Registers a control request handler. */
  serve(name: string, handler: ControlHandler): void
}

/** The argument of a worker's single, long-running task. */
export interface WorkerTask extends ShardTask {
  /** The control channel to the main thread. */
  readonly main: Port<ToWorker, ToMain>
  /** Channels to the system shards that are running. Others connect later. */
  readonly mesh: readonly MeshChannel[]
}

export interface MeshChannel {
  readonly shard: number
  readonly port: MessagePort
}
