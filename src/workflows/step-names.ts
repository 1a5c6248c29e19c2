/** The names of the steps that a run is in, for the index `step`. */

import { shorten } from './values.ts'

/** In any script, it fits in the value of an index. */
const MAX_NAME_LENGTH = 100
export const MAX_NAMES = 25
/** Stands for the names beyond those. */
const OTHERS = '*'

/** The names of the groups around a step, and then its own. */
export const stepNamesOf = (id: string): string[] =>
  id
    .split('/')
    .filter((_, depth) => depth % 2 === 0)
    .map((part) => decodeURIComponent(part.replace(/#\d+$/, '')))
    .map((name) => shorten(name.toWellFormed(), MAX_NAME_LENGTH))

interface Named {
  readonly id: string
  readonly start?: { readonly atMs: number } | undefined
}

export class StepNames {
  /** Oldest first. Sleeps are apart, because they are the first to be left out. */
  readonly #working = new Map<string, Set<Named>>()
  readonly #sleeping = new Map<string, Set<Named>>()

  /** At least the number of names. */
  get size(): number {
    return this.#working.size + this.#sleeping.size
  }

  add(step: Named, isSleep: boolean): void {
    const byName = isSleep ? this.#sleeping : this.#working
    for (const name of stepNamesOf(step.id))
      byName.set(name, (byName.get(name) ?? new Set<Named>()).add(step))
  }

  delete(step: Named, isSleep: boolean): void {
    const byName = isSleep ? this.#sleeping : this.#working
    for (const name of stepNamesOf(step.id)) {
      const steps = byName.get(name)
      if (steps?.delete(step) && steps.size === 0) byName.delete(name)
    }
  }

  /** Each name, and when its oldest step has begun. */
  list(nowMs: number): [string, number][] {
    const names = new Map<string, number>()
    for (const byName of [this.#working, this.#sleeping]) {
      for (const [name, [oldest]] of byName) {
        const sinceMs = Math.min(oldest?.start?.atMs ?? nowMs, names.get(name) ?? Infinity)
        if (names.size === MAX_NAMES && !names.has(name)) return [...names, [OTHERS, sinceMs]]
        names.set(name, sinceMs)
      }
    }
    return [...names]
  }
}
