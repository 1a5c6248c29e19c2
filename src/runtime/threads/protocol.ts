/**
 * The control protocol between the main thread and a worker. Actor messages use the mesh instead.
 */

import type { MessagePort } from 'node:worker_threads'
import type { Bytes } from '../../base/bytes.ts'
import type { NodeName } from '../../base/ids.ts'
import type { LinkLane } from '../../net/link.ts'
import type { ShardLayout } from '../placement.ts'
import type { ActorEvent } from '../platform.ts'
import type { Shard } from '../shard.ts'
import type { ControlHandler } from './deps.ts'

export type ToWorker =
  /** A channel to a shard that has started or restarted. */
  | { readonly type: 'channel'; readonly shard: number; readonly port: MessagePort }
  /** `layout` is undefined if the peer has disconnected. */
  | { readonly type: 'peer'; readonly name: NodeName; readonly layout: ShardLayout | undefined }
  | { readonly type: 'frame'; readonly from: NodeName; readonly frame: Bytes }
  /** One of the worker's frames, which its link has refused. */
  | { readonly type: 'unsent'; readonly frame: Bytes }
  | {
      readonly type: 'request'
      readonly id: number
      readonly name: string
      readonly data: unknown
    }

export type ToMain =
  | { readonly type: 'ready' }
  | { readonly type: 'frames'; readonly frames: readonly LinkFrame[] }
  /** A peer sent a frame that cannot be decoded. */
  | { readonly type: 'malformed'; readonly from: NodeName; readonly reason: string }
  | { readonly type: 'event'; readonly event: ActorEvent }
  | { readonly type: 'fatal'; readonly reason: string }
  | { readonly type: 'response'; readonly id: number; readonly response: ControlResponse }

export type ControlResponse =
  | { readonly ok: true; readonly data: unknown }
  | { readonly ok: false; readonly reason: string }

export interface LinkFrame {
  readonly to: NodeName
  readonly lane: LinkLane
  readonly frame: Bytes
}

/** Larger frames are transferred between threads. Smaller ones are cheaper to copy. */
export const TRANSFER_BYTES = 16 * 1024

/** The exit code of a worker after a fatal error, in case its `fatal` message is lost. */
export const FATAL_EXIT = 70
/** The exit code of an injected crash. */
const CRASH_EXIT = 71

/** Dispatches a shard's control requests by name. */
export class ControlServer {
  readonly #handlers = new Map<string, ControlHandler>()

  serve(name: string, handler: ControlHandler): void {
    this.#handlers.set(name, handler)
  }

  async handle(name: string, data: unknown): Promise<ControlResponse> {
    const handler = this.#handlers.get(name)
    if (handler === undefined) return { ok: false, reason: `no handler for ${name} on this shard` }
    try {
      return { ok: true, data: await handler(data) }
    } catch (error) {
      return { ok: false, reason: (error as Error).message }
    }
  }
}

interface ThrowRequest {
  readonly kind: string
  readonly key: string
}

/**
 * Registers `inspect`, which returns a `ShardInfo`, and with `faults` also `throw`, which fails an
 * actor's next input.
 */
export function serveShard(control: ControlServer, shard: Shard, faults: boolean): void {
  control.serve('inspect', () => shard.inspect())
  if (!faults) return
  control.serve('throw', (data) => {
    const { kind, key } = data as ThrowRequest
    return shard.throwNext(kind, key)
  })
}

/** Registers `crash`, which exits the worker abruptly. */
export function serveCrash(control: ControlServer): void {
  control.serve('crash', () => {
    setImmediate(() => process.exit(CRASH_EXIT))
  })
}
