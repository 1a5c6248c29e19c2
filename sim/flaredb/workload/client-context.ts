/** What the parts of a client share: its connection, its one open call, its draws. */

import type { Outcome } from '../../../src/api/flaredb/router/outcome.ts'
import type { FlareRouter } from '../../../src/api/flaredb/router/router.ts'
import type { PeerId } from '../../../src/base/ids.ts'
import {
  type FoundRow,
  type RegionDescriptor,
  type Timestamp,
  timestamp,
} from '../../../src/core/flaredb/region/types.ts'
import type { Shard } from '../../../src/runtime/shard.ts'
import { keyText } from '../../engine/checkers/timeline.ts'
import type { Kernel } from '../../engine/world/scheduler.ts'
import type { Stream } from '../../engine/world/random.ts'
import type { FlareCall, Seen } from './history.ts'
import type { KeySpace } from './keys.ts'
import type { FlareMix } from './mix.ts'
import type { Mortal } from './faulty-caller.ts'

/** A thread of a node. */
export interface Entrance {
  readonly node: string
  readonly number: number
  readonly shard: Shard
}

/** What all clients of a run share. */
export interface FlareWorkplace {
  readonly kernel: Kernel
  readonly calls: FlareCall[]
  readonly keys: KeySpace
  readonly mix: FlareMix
  /** Microseconds between an answer and the next call, about. */
  readonly paceUs: number
  /** Half of the answers to marked writes go unheard, and the write goes again within this; undefined: none. */
  readonly unheardUs: number | undefined
  /** Undefined: no node is up. */
  enter(random: Stream): Entrance | undefined
  /** Counts one more call; false once the run has had its share. */
  mayCall(): boolean
  /** Nobody calls now. */
  silent(): boolean
  readonly stale: {
    /** A region and a version of its range that is over, and where it may be asked. */
    region(random: Stream): StaleRegion | undefined
    /** A peer that is gone from its store, as its leader knew it. */
    peer(random: Stream): StalePeer | undefined
  }
}

export interface StaleRegion {
  readonly region: number
  readonly version: number
  readonly confVer: number
  readonly node: string
  readonly key: string
}

export interface StalePeer {
  readonly descriptor: RegionDescriptor
  readonly peer: PeerId
}

export interface Connection extends Entrance {
  readonly external: Mortal
  readonly calls: FlareRouter
}

export interface Desk {
  readonly place: FlareWorkplace
  readonly random: Stream
  readonly connection: Connection | undefined
  /** The call that waits for an answer, if any. */
  readonly open: FlareCall | undefined
  /** How often the open call has gone again. */
  readonly retries: number
  /** Versions as this client last saw them; 0: there was none. */
  readonly known: Map<string, bigint>
  /** A value that nobody else writes. */
  unique(): string
  begun(): Pick<FlareCall, 'client' | 'node' | 'invokeUs' | 'returnUs'>
  begin(call: FlareCall): void
  /** The open call goes again so when its connection is lost. */
  retryBy(send: () => void): void
  /** Its next call reads these, at once. */
  lookNext(keys: readonly string[]): void
  /** What is open has its answer, and another call follows at once. */
  leaveOpen(): void
  answered(told: Outcome<unknown>): void
  end(): void
  later(delayUs: number): void
}

export const RECONNECT_US = 150_000

export const stampOf = (at: bigint | undefined): Timestamp | undefined =>
  at === undefined ? undefined : timestamp(at)

export const seen = ({ key, value, version }: FoundRow): Seen => ({
  key: keyText(key),
  value: keyText(value),
  version,
})
