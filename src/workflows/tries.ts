/**
 * A retry removes nothing from the journal. It appends a mark, which begins the next *try*, and lists the steps that it
 * *replaces*. A replay then sets their entries aside, so that the code begins them again.
 */

import type { Entry } from './journal.ts'
import type { Replaced, RunRows, RunState } from './state.ts'

/** Takes the place of a step's ID for the run's cancellation. */
export const CANCELLATION = ''

export class Replacements {
  readonly #byStep: ReadonlyMap<string, Replaced>

  /** Undefined while its row is being loaded. */
  static read({ tries }: Pick<RunState, 'tries'>, { collections }: RunRows) {
    if (tries === undefined) return NONE
    const all = collections.replaced.get(0)
    return all && new Replacements(all as Replaced[])
  }

  constructor(all: readonly Replaced[]) {
    this.#byStep = new Map(all.map((each) => [each[0], each]))
  }

  /** Whether what this try has recorded of the step no longer counts. */
  has(step: string, tries: number): boolean {
    return tries < (this.#byStep.get(step)?.[1] ?? 0)
  }

  /** The try in which the step has got its idempotency key. */
  keyTryOf(step: string): number {
    return this.#byStep.get(step)?.[2] ?? 0
  }

  /** Tells whether an operator has chosen that the step keeps its key although its input has changed. */
  isKeyConfirmed(step: string): boolean {
    return this.#byStep.get(step)?.[3] === true
  }

  /** The row for the try `since`. */
  with(
    steps: readonly { id: string; hasNewKey: boolean; isKeyConfirmed?: boolean }[],
    since: number,
  ): Replaced[] {
    const all = new Map(this.#byStep)
    for (const { id, hasNewKey, isKeyConfirmed } of steps) {
      const keyTry = hasNewKey ? since : this.keyTryOf(id)
      all.set(id, isKeyConfirmed ? [id, since, keyTry, true] : [id, since, keyTry])
    }
    return [...all.values()]
  }
}

const NONE = new Replacements([])

/** Whether `TryFilter` has given this ID. That of no other step begins so. */
export const isSetAside = (id: string): boolean => id.startsWith('#')

/** Follows a journal, and gives each replaced step an ID of its own, under which the run can still stop it. */
export class TryFilter {
  /** The marks so far. */
  tries = 0
  /** Until then, the journal is that of a run which was never retried. */
  hasSetAside = false
  readonly replacements: Replacements
  readonly #ids = new Map<string, string>()

  constructor(replacements: Replacements) {
    this.replacements = replacements
  }

  /** Returns the entry as it counts now, if it does. */
  pass(entry: Entry): Entry | undefined {
    if (entry.entry === 'retried') this.tries++
    const id = entry.entry === 'cancel' ? CANCELLATION : Object(entry).id
    if (!this.replacements.has(id, this.tries)) return entry
    this.hasSetAside = true
    if (!('id' in entry)) return undefined
    if (entry.entry === 'start') this.#ids.set(id, `#${this.tries}/${id}`)
    return { ...entry, id: this.#ids.get(id) ?? `#/${id}` }
  }
}
