/**
 * Chooses the idempotency key of each step.
 *
 * A key is made of the journal's ID, the step's ID, and the retry number (`superseded-steps.ts`) at
 * which the step got that key. It does not depend on the input, because an input that contains the
 * time would otherwise get a new key after a restore.
 *
 * The invariant is that one key never goes out with two different requests, unless an operator asks
 * for that with `keepKey`. The plan of a retry (`retry-plan.ts`) cannot ensure this, since only the
 * code knows the new input. So this file remembers the request that each superseded step last made,
 * and compares it with the new one when the step begins again.
 *
 * The values that an effect has saved belong to its key too. An effect derives the keys of its
 * `once` functions from its own, so without those values it could send them with other requests.
 */

import type { Command, Origin } from './commands.ts'
import { findDifference, isSameInput } from './inputs.ts'
import { type Entry, endsEffect, hasKey, isCertainRefusal, type Start } from './journal.ts'
import type { RetryFilter } from './superseded-steps.ts'

/** The `code` of the error with which a run is parked by a `KeyConflict`. */
export const INPUT_CHANGED = 'input-changed'

/**
 * A step may have done its work with one input, and the code now gives it another. Only an operator
 * can choose its key.
 */
export class KeyConflict extends Error {
  readonly step: string

  constructor(start: Start, command: Command, omit: readonly string[]) {
    const change =
      start.target === command.target
        ? `had ${findDifference(start, command.input, omit) ?? 'fewer members in its input'}`
        : `called ${start.target}, but now calls ${command.target}`
    super(
      `step "${start.id}" ${change}, and the earlier request may have taken effect; retry the run with the step in "undone" to give it a new idempotency key, or in "keepKey" to send the old key`,
    )
    this.step = start.id
  }
}

/** Tells whether a command makes exactly the request that the journal has recorded. */
export const isSameRequest = (start: Start, command: Command): boolean =>
  start.type === command.type &&
  start.target === command.target &&
  isSameInput(start, command.input)

/** What has been sent under a step's current key. */
interface KeyUse {
  readonly start: Start
  readonly keyRetryNumber: number
  /**
   * True if all earlier requests under this key were refused. A refusal says nothing about the
   * requests before it.
   */
  readonly wasUnused: boolean
  isRefused: boolean
  /** The task under whose ID the effect's saved values are stored, until they are deleted. */
  savedId: number | undefined
}

export class StepKeys {
  readonly #journal: string
  readonly #filter: RetryFilter
  readonly #omit: readonly string[]
  /**
   * The use of each step's key, by step ID. Only superseded steps are tracked, so the map stays
   * empty in most runs.
   */
  readonly #uses = new Map<string, KeyUse>()

  constructor(journal: string, filter: RetryFilter, omit: readonly string[]) {
    this.#journal = journal
    this.#filter = filter
    this.#omit = omit
  }

  /** Takes each entry of the journal as it was recorded, after the filter has seen it. */
  follow(entry: Entry): void {
    if (entry.entry !== 'start' && entry.entry !== 'end') return
    const { superseded, retryNumber } = this.#filter
    const { id } = entry
    if (!superseded.isSuperseded(id, 0) || retryNumber < superseded.keyRetryNumberOf(id)) return
    const use = this.#uses.get(id)
    if (entry.entry === 'start') {
      const keyRetryNumber = entry.keyTry ?? this.#keyRetryNumberOf(id)
      const earlier = use?.keyRetryNumber === keyRetryNumber ? use : undefined
      const wasUnused = earlier === undefined || earlier.isRefused
      const savedId = entry.type === 'run' ? (earlier?.savedId ?? entry.task) : undefined
      this.#uses.set(id, { start: entry, keyRetryNumber, wasUnused, isRefused: false, savedId })
    } else if (use !== undefined) {
      if (use.wasUnused && isCertainRefusal(entry)) use.isRefused = true
      if (endsEffect(entry)) use.savedId = undefined
    }
  }

  /**
   * Returns the current retry number if a step that is about to begin needs a new key, and
   * otherwise undefined. The caller must record the number as `keyTry` in the step's start. Throws
   * a `KeyConflict` if either choice could be wrong.
   */
  renewalFor(id: string, command: Command): number | undefined {
    const use = this.#uses.get(id)
    const { superseded, retryNumber } = this.#filter
    if (use === undefined || isSameRequest(use.start, command)) return undefined
    if (superseded.isKeyConfirmed(id)) return undefined
    // A child can fail after some of its own steps have succeeded.
    const hadNoEffect = use.start.type === 'run' && use.isRefused
    // A request or message has no idempotency key, and is applied again in any case. Its step's key
    // only names the run that it may start, so that key can always change.
    if (hadNoEffect || !hasKey(use.start)) return retryNumber
    throw new KeyConflict(use.start, command, this.#omit)
  }

  /**
   * Returns the text from which a step's key is derived, whether the step used that key before a
   * retry, and the task that has the values which were saved under the key.
   */
  keyOf(id: string, renewal?: number): Pick<Origin, 'key' | 'hasOldKey' | 'resumes'> {
    const keyRetryNumber = renewal ?? this.#keyRetryNumberOf(id)
    const hasOldKey = this.#filter.superseded.isSuperseded(id, keyRetryNumber)
    const use = this.#uses.get(id)
    const resumes = use?.keyRetryNumber === keyRetryNumber ? use.savedId : undefined
    return { key: `${this.#journal}.${keyRetryNumber || ''}/${id}`, hasOldKey, resumes }
  }

  #keyRetryNumberOf(id: string): number {
    return this.#uses.get(id)?.keyRetryNumber ?? this.#filter.superseded.keyRetryNumberOf(id)
  }
}
