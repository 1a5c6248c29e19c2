/**
 * Streams that were let in: what each of them wanted, asked again when the policy or a token changes, and every second for
 * what ends by itself. A stream that would not be let in any more is ended there.
 */

import { Status } from '../../rpc/grpc/status.ts'
import type { Asking, Verdict } from './gate.ts'
import type { Wanted } from './rules/rule.ts'

/** A call that goes on after it was admitted. */
export interface Standing extends Asking {
  readonly isOver: boolean
  /** The permissions that its latest admitted message needed. Written by the gate. */
  granted: readonly Wanted[]
  /** The permissions of earlier messages that are still being served, such as active watches. */
  readonly retained: Iterable<readonly Wanted[]>
  /** Ends it with this. */
  refuse(status: Status): void
}

export const isStanding = (call: Asking): call is Standing => 'refuse' in call

const LOOK_MS = 1_000

export class StandingCalls {
  readonly #judge: (call: Asking, wanted: readonly Wanted[]) => Verdict | Promise<Verdict>
  readonly #calls = new Set<Standing>()
  #timer: NodeJS.Timeout | undefined

  constructor(judge: (call: Asking, wanted: readonly Wanted[]) => Verdict | Promise<Verdict>) {
    this.#judge = judge
  }

  admitted(call: Standing, wanted: readonly Wanted[]): void {
    call.granted = wanted
    this.#calls.add(call)
    this.#timer ??= setInterval(() => this.look(), LOOK_MS).unref()
  }

  look(): void {
    for (const call of this.#calls) {
      if (call.isOver) this.#calls.delete(call)
      else void this.#lookAt(call, [call.granted, ...call.retained].flat())
    }
    if (this.#calls.size > 0) return
    clearInterval(this.#timer)
    this.#timer = undefined
  }

  async #lookAt(call: Standing, wanted: readonly Wanted[]): Promise<void> {
    const verdict = await this.#judge(call, wanted)
    if (verdict instanceof Status) call.refuse(verdict)
  }
}
