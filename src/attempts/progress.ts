/** What one attempt of an effect has saved, and what the attempts before it have. */

import type { EffectContext } from '../actors/durable/effect.ts'
import { uuidOf } from '../base/crypto.ts'
import { parseJson, strictJson } from '../base/json.ts'
import { propertiesOf } from '../base/properties.ts'
import { messageOf } from '../core/durable/causes.ts'
import { abbreviate } from '../core/durable/limits.ts'
import { checkSaved, type SavedValues } from '../core/durable/saved.ts'
import type { Secrets } from './secrets.ts'

/** Resolves once the value is committed. It is not called again before then. */
export type Commit = (name: string, json: string) => Promise<void>

export type ProgressMethods = Pick<EffectContext, 'saved' | 'save' | 'once'>

/** Another attempt would only repeat the work, and fail in the same way. */
export class Unsavable extends TypeError {
  readonly #brand = true

  /** Unlike `instanceof`, it runs no code of the thrown value. */
  static is(thrown: unknown): thrown is Unsavable {
    return #brand in propertiesOf(thrown)
  }
}

export class Progress {
  readonly #idempotencyKey: string
  readonly #commit: Commit
  readonly #secrets: Secrets
  readonly #committed: Map<string, string>
  /** With those that are not committed yet. */
  readonly #latest: Map<string, string>
  /** The saves that have not begun. A later value takes the place of one with its name, so a loop cannot fill the memory. */
  readonly #waiting = new Map<string, Promise<void>>()
  /** The names of `once` that have a value or are running. */
  readonly #used = new Set<string>()
  #last: Promise<unknown> = Promise.resolve()

  readonly methods: ProgressMethods = {
    saved: (name) => parseJson(this.#committed.get(name) ?? ''),
    save: (name, value) => {
      const saving = this.#save(name, value)
      // One that only reports progress need not be awaited, and must not end the process.
      saving.catch(() => {})
      return saving
    },
    once: (name, run) => this.#once(name, run) as Promise<never>,
  }

  constructor(saved: SavedValues, idempotencyKey: string, commit: Commit, secrets: Secrets) {
    this.#committed = new Map(saved)
    this.#latest = new Map(saved)
    this.#idempotencyKey = idempotencyKey
    this.#commit = commit
    this.#secrets = secrets
  }

  /** Resolves once the saves so far have ended. */
  get flushed(): Promise<unknown> {
    return this.#last
  }

  async #save(name: string, value: unknown): Promise<void> {
    const json = this.#encode(name, value)
    this.#latest.set(name, json)
    const saving = this.#waiting.get(name) ?? this.#last.then(() => this.#commitLatest(name))
    if (!this.#waiting.has(name)) this.#last = saving.catch(() => {})
    this.#waiting.set(name, saving)
    await saving
  }

  async #commitLatest(name: string): Promise<void> {
    const json = this.#latest.get(name) as string
    this.#waiting.delete(name)
    await this.#commit(name, json)
    this.#committed.set(name, json)
  }

  async #once(name: string, run: (idempotencyKey: string) => unknown): Promise<unknown> {
    // Otherwise a loop would get the value of its first round, again and again.
    if (this.#used.has(name))
      throw new Unsavable(
        `once has got the name ${abbreviate(name, 100)} twice; give each call its own`,
      )
    this.#used.add(name)
    try {
      if (!this.#committed.has(name)) await this.#runAndSave(name, run)
      return this.methods.saved(name)
    } catch (error) {
      this.#used.delete(name)
      throw error
    }
  }

  async #runAndSave(name: string, run: (idempotencyKey: string) => unknown): Promise<void> {
    this.#encode(name, undefined)
    await this.#save(name, await run(uuidOf(`${this.#idempotencyKey}/${name}`)))
  }

  #encode(name: string, value: unknown): string {
    try {
      const json = strictJson(value, 'value')
      const secret = this.#secrets.findIn(`${JSON.stringify(name)} ${json}`)
      const error = secret
        ? `it contains the secret ${secret}; leave that part out`
        : checkSaved(this.#latest, name, json)
      if (error === undefined) return json
      throw new Error(error)
    } catch (error) {
      throw new Unsavable(`a value cannot be saved: ${messageOf(error)}`)
    }
  }
}
