/**
 * One that follows all changes of the first namespace. When its stream ends, or is silent for long, it goes on through
 * another node from what was resolved; when that is too old, it begins anew. At times it is slow to take what it is told.
 */

import type { WatchHandle, WatchUpdate } from '../../../src/api/flaredb/router/change-feed.ts'
import type { FlareRouter } from '../../../src/api/flaredb/router/router.ts'
import { EMPTY } from '../../../src/base/bytes.ts'
import type { Change } from '../../../src/core/flaredb/region/feed/types.ts'
import { keyText } from '../../engine/checkers/timeline.ts'
import type { Kernel } from '../../engine/world/scheduler.ts'
import type { Stream } from '../../engine/world/random.ts'
import { seen, stampOf } from './client-context.ts'
import type { Seen } from './history.ts'

export interface ToldChange {
  readonly key: string
  /** Undefined: a delete. */
  readonly value: string | undefined
  readonly version: bigint
  readonly previous: Seen | undefined
  /** What had been resolved before. */
  readonly after: bigint
}

/** What one stream told, in its order. */
export interface Stretch {
  readonly listener: string
  /** With what keys were before. */
  readonly previous: boolean
  /** Changes above; 0: it has not begun. */
  since: bigint
  /** All at or below was told. */
  resolved: bigint
  readonly told: ToldChange[]
}

const EVERY_MS = 400
const SILENT_US = 9_000_000
const AGAIN_US = 300_000
const SLOW_US = 600_000

export class Listener {
  readonly stretches: Stretch[] = []
  readonly #kernel: Kernel
  readonly #random: Stream
  readonly #name: string
  readonly #enter: () => FlareRouter | undefined
  #watching: WatchHandle | undefined
  #stopped = false

  constructor(kernel: Kernel, random: Stream, name: string, enter: () => FlareRouter | undefined) {
    this.#kernel = kernel
    this.#random = random
    this.#name = name
    this.#enter = enter
  }

  get resolved(): bigint {
    return this.stretches.at(-1)?.resolved ?? 0n
  }

  stop(): void {
    this.#stopped = true
    this.#watching?.close()
  }

  /** Without `since`, from now on. */
  open(since?: bigint): void {
    const previous = this.#random.below(2) === 0
    const stretch = { listener: this.#name, previous, since: 0n, resolved: since ?? 0n, told: [] }
    this.stretches.push(stretch)
    this.#beware(stretch, 0)
    const request = { from: EMPTY, to: EMPTY, since: stampOf(since), keysOnly: false, previous }
    this.#watching = this.#enter()?.watch(
      '',
      { ...request, everyMs: EVERY_MS, holdMs: 0 },
      {
        onUpdate: (told) => this.#take(stretch, told),
        onError: ({ reason }) => this.#goOn(stretch, reason === 'too-old'),
      },
    )
  }

  #take(stretch: Stretch, { changes, resolved }: WatchUpdate): void {
    if (!this.#hears(stretch)) return
    const after = stretch.since === 0n ? 0n : stretch.resolved
    stretch.since ||= resolved
    stretch.resolved = resolved
    stretch.told.push(...changes.map((change) => toldOf(change, after)))
    this.#later(this.#random.tailed(0, SLOW_US), () => {
      if (this.#hears(stretch)) this.#watching?.requestNext()
    })
  }

  /** Whoever was asked may have died without a word. */
  #beware(stretch: Stretch, heard: bigint | number): void {
    this.#later(SILENT_US, () => {
      if (!this.#hears(stretch)) return
      if (stretch.resolved === heard) this.#goOn(stretch, false)
      else this.#beware(stretch, stretch.resolved)
    })
  }

  #goOn(stretch: Stretch, anew: boolean): void {
    if (!this.#hears(stretch)) return
    this.#watching?.close()
    this.#later(AGAIN_US, () => {
      if (this.#hears(stretch)) this.open(anew ? undefined : stretch.resolved || undefined)
    })
  }

  #hears(stretch: Stretch): boolean {
    return !this.#stopped && this.stretches.at(-1) === stretch
  }

  #later(delayUs: number, run: () => void): void {
    this.#kernel.after(delayUs, { node: this.#name, kind: 'listener' }, run)
  }
}

const toldOf = ({ key, action, value, version, previous }: Change, after: bigint): ToldChange => ({
  key: keyText(key),
  value: action === 'put' ? keyText(value) : undefined,
  version,
  previous: previous && seen(previous),
  after,
})
