/** Sends requests to a `Target` and collects the failures. */

import { SeededRandom } from '../support/inline-world.ts'
import { populate } from './seeds.ts'
import { type Access, type State, Target } from './target.ts'

/** Set by `npm run hunt`, a longer run with a varying seed. */
const IS_HUNT = process.env.PLASMA_HUNT === '1'
/** The seed for all random choices. Set `PLASMA_SEED` to reproduce a run. */
export const SEED = Number(process.env.PLASMA_SEED ?? (IS_HUNT ? Date.now() % 2 ** 31 : 1))

/**
 * Sends one request, and throws if the reply is wrong. Returns the prefixes of the `State` entries
 * that the request is allowed to change.
 */
export type Send = () => Promise<string | readonly string[] | undefined>

/** The target is replaced above this many entries, because its state is read for every request. */
const MAX_ENTRIES = 150
/** And above this many members, because a cluster has room for only a few more. */
const MAX_MEMBERS = 16
const MAX_FINDINGS = 10

export class Fuzzer {
  readonly #random = new SeededRandom(SEED)
  readonly access: Access
  readonly #findings: string[] = []
  #target: Target | undefined
  #unique = 0
  #hasWritten = false

  constructor(access: Access) {
    this.access = access
  }

  /** Picks `count` random items, or up to `huntCount` with `PLASMA_HUNT=1`. */
  sample<T>(items: readonly T[], count: number, huntCount = Number.POSITIVE_INFINITY): T[] {
    const remaining = [...items]
    const length = Math.min(remaining.length, IS_HUNT ? huntCount : count)
    return Array.from(
      { length },
      () => remaining.splice(this.#random.below(remaining.length), 1)[0] as T,
    )
  }

  /** Runs one request and records any failure. `prepare` may create the data that it needs. */
  async attempt(
    label: string,
    prepare: (target: Target, unique: number) => Promise<Send>,
  ): Promise<void> {
    if (this.#findings.length >= MAX_FINDINGS) return
    try {
      const target = this.#target ?? (await this.#start())
      const send = await prepare(target, ++this.#unique)
      const before = await target.state()
      const allowed = [(await send()) ?? []].flat()
      const after = await target.state()
      const changed = changesOf(before, after)
      this.#hasWritten ||= changed.length > 0
      const [unintended] = changed.filter(
        (name) => !allowed.some((prefix) => name.startsWith(prefix)),
      )
      if (unintended !== undefined) throw new Error(`unintended write: ${unintended.slice(0, 80)}`)
      if (target.errors.length > 0) throw new Error('an error was logged')
      // A change of a namespace's mode or a store's state continues in the background.
      const isInTransition = changed.some(
        (name) => name.startsWith('placement/') && before.has(name) && after.has(name),
      )
      const isFull = after.size > MAX_ENTRIES || target.members > MAX_MEMBERS
      if (isInTransition || isFull) await this.#stop(label)
      else await target.removeGuardrails()
    } catch (error) {
      this.#findings.push(`${label}: ${(error as Error).message.slice(0, 300)}`)
      await this.#stop(label)
    }
  }

  /**
   * Throws the failures recorded since the last call. The next attempt starts from the initial
   * data.
   */
  async finish(): Promise<void> {
    if (this.#hasWritten) await this.#stop('at the end')
    const findings = this.#findings.splice(0)
    if (findings.length > 0) throw new Error(findings.map((finding) => `\n  - ${finding}`).join(''))
  }

  async close(): Promise<void> {
    await this.#stop('at the end')
    await this.finish()
  }

  async #start(): Promise<Target> {
    this.#target = await Target.start(this.access)
    await populate(this.#target)
    return this.#target
  }

  async #stop(label: string): Promise<void> {
    const target = this.#target
    this.#target = undefined
    this.#hasWritten = false
    await target?.close()
    const [error] = target?.errors ?? []
    if (error !== undefined) this.#findings.push(`${label}: logged: ${error.slice(0, 500)}`)
  }
}

function changesOf(before: State, after: State): string[] {
  const hasExpired = (name: string) => !after.has(name) && before.get(name)?.endsWith('~')
  const names = new Set([...before.keys(), ...after.keys()])
  return [...names].filter((name) => before.get(name) !== after.get(name) && !hasExpired(name))
}
