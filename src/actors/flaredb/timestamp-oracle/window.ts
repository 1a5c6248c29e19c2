/**
 * The oracle's window on disk: read and taken over when this node comes to lead, extended while it does.
 * Every write is a transaction that holds only while the epoch is this leadership's own.
 */

import type { Oracle } from '../../../core/oracle/oracle.ts'
import type { AskOutcome, Context } from '../../../runtime/actor.ts'
import { type Address, address } from '../../../runtime/address.ts'
import {
  EPOCH_KEY,
  epochBytes,
  epochIn,
  WINDOW_KEY,
  windowRecord,
} from '../../../wire/driver-records.ts'
import type { ClockFloor } from '../../../wire/messages/clock.ts'
import {
  holds,
  putOf,
  rangeOf,
  unchanged,
  viewIs,
  viewOf,
  writeOf,
  writtenIs,
} from '../../chainfire/system/requests.ts'
import { DateVerification } from '../clock/verification.ts'
import { CLOCK } from '../options.ts'

export const WINDOW_TAG = 'window:'
export const WINDOW_TIMER = 'window'

/** Before the group is asked again what it refused or lost. */
const AGAIN_MS = 50

export class Window {
  readonly #oracle: Oracle
  readonly #group: Address
  readonly #clock: Address
  readonly #timeoutMs: number
  #verification = new DateVerification()
  /** What is being asked of the group; answers to anything older are not ours. */
  #asking:
    | { readonly tag: string; readonly then: (outcome: AskOutcome, context: Context) => void }
    | undefined
  /** What comes after a pause. */
  #next: ((context: Context) => void) | undefined
  #number = 0
  /** The leadership to take over. */
  #term: number | undefined

  /** `shard` is the one on which the oracle runs. */
  constructor(self: Address, shard: number, oracle: Oracle, timeoutMs: number) {
    this.#clock = address(self.node, CLOCK, String(shard))
    this.#oracle = oracle
    this.#group = address(self.node, 'raft-group', self.key)
    this.#timeoutMs = timeoutMs
  }

  /** This node leads in `term`: nothing is given before its own window is on disk. */
  takeOver(term: number, context: Context): void {
    this.resign()
    this.#term = term
    this.#verification = new DateVerification()
    this.#read(term, context)
  }

  resign(): void {
    this.#oracle.resign()
    this.#term = undefined
    this.#asking = undefined
    this.#next = undefined
  }

  /** Extends the window if half of it is used and nothing is being asked. */
  extend(context: Context): void {
    const { term } = this.#oracle
    const endMs = this.#oracle.extension(context.wallMs)
    if (term === undefined || endMs === undefined || this.#busy) return
    const fence = holds(EPOCH_KEY, epochBytes(term))
    const put = this.#record(endMs, context.wallMs, context)
    this.#ask(writeOf([fence], [put]), context, (outcome, later) => {
      const written = writtenIs(outcome)
      if (written === 'written') {
        this.#oracle.extended(endMs)
        later.meter.count('plasma_tso_extensions_total')
      } else if (written === 'refused') {
        // Certainly not done, nor will it be: what lies on disk still holds.
        this.#pause((again) => this.extend(again), later)
      } else this.#again(later)
    })
  }

  timer(context: Context): void {
    const next = this.#next
    this.#next = undefined
    next?.(context)
  }

  answered(tag: string, outcome: AskOutcome, context: Context): void {
    if (this.#asking?.tag !== tag) return
    const { then } = this.#asking
    this.#asking = undefined
    then(outcome, context)
  }

  /** The put of a window. Cluster time never goes back below the time that is stored with it. */
  #record(endMs: number, timeMs: number, context: Context): ReturnType<typeof putOf> {
    const floor: ClockFloor = { kind: 'clock.floor', floorMs: timeMs }
    context.sendNow(this.#clock, floor)
    return putOf(WINDOW_KEY, windowRecord.encode({ endMs, timeMs }))
  }

  #read(term: number, context: Context): void {
    // A window in the future can never be taken back.
    if (this.#verification.isPending(context)) {
      this.#again(context)
      return
    }
    this.#ask(viewOf(rangeOf(EPOCH_KEY), rangeOf(WINDOW_KEY)), context, (outcome, later) => {
      const found = viewIs(outcome)
      if (found === undefined) {
        this.#again(later)
        return
      }
      const [[epoch] = [], [window] = []] = found
      // Whoever wrote a higher one leads: the word of it is under way.
      if (epoch !== undefined && epochIn(epoch.value) > term) return
      const stored = window && windowRecord.decode(window.value)
      const foundMs = stored?.endMs ?? 0
      const endMs = this.#oracle.endFor(later.wallMs, foundMs)
      const compare = [
        unchanged(EPOCH_KEY, epoch?.modRevision ?? 0),
        unchanged(WINDOW_KEY, window?.modRevision ?? 0),
      ]
      const puts = [
        putOf(EPOCH_KEY, epochBytes(term)),
        this.#record(endMs, Math.max(later.wallMs, stored?.timeMs ?? 0), later),
      ]
      this.#ask(writeOf(compare, puts), later, (written, last) => {
        if (writtenIs(written) === 'written') this.#oracle.reign(term, foundMs, endMs)
        else this.#again(last)
      })
    })
  }

  get #busy(): boolean {
    return this.#asking !== undefined || this.#next !== undefined
  }

  /** Fenced, of unknown fate, or nothing was begun: read anew what is there, as long as this node leads. */
  #again(context: Context): void {
    this.#oracle.resign()
    const term = this.#term
    if (term !== undefined) this.#pause((later) => this.#read(term, later), context)
  }

  #pause(next: (context: Context) => void, context: Context): void {
    this.#next = next
    context.setTimer(WINDOW_TIMER, AGAIN_MS)
  }

  #ask(
    message: Parameters<Context['ask']>[1],
    context: Context,
    then: (outcome: AskOutcome, context: Context) => void,
  ): void {
    this.#number += 1
    const tag = `${WINDOW_TAG}${this.#number}`
    this.#asking = { tag, then }
    context.ask(this.#group, message, { tag, timeoutMs: this.#timeoutMs })
  }
}
