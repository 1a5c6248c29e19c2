/** A run's sleeps and waits for signals. No result ends them, so the driver must find the next one. */

import type { Start } from './journal.ts'

export class Waits {
  /** By their due times. */
  readonly #sleeps: Start[] = []
  /** By signal, oldest first. */
  readonly #signals = new Map<string | undefined, Set<Start>>()

  get firstSleep(): Start | undefined {
    return this.#sleeps[0]
  }

  firstFor(signal: string): Start | undefined {
    const [first] = this.#signals.get(signal) ?? []
    return first
  }

  /** Ignores the other types of steps. */
  add(step: Start): void {
    const { type, target, dueMs } = step
    if (type === 'signal')
      this.#signals.set(target, (this.#signals.get(target) ?? new Set<Start>()).add(step))
    if (dueMs === undefined) return
    const before = this.#sleeps.findLastIndex((each) => (each.dueMs ?? 0) <= dueMs)
    this.#sleeps.splice(before + 1, 0, step)
  }

  delete(step: Start | undefined): void {
    if (step?.type === 'signal') this.#signals.get(step.target)?.delete(step)
    const index = step?.type === 'sleep' ? this.#sleeps.indexOf(step) : -1
    if (index >= 0) this.#sleeps.splice(index, 1)
  }
}
