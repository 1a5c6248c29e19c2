/** What one attempt of an effect has saved, and what the attempts before it have. */

import type { EffectContext } from '../../actors/durable/effect.ts'
import { uuidOf } from '../../base/crypto.ts'
import { parseJson, strictJson } from '../../base/json.ts'
import { checkSaved, type SavedValues } from '../../core/durable/saved.ts'
import type { Secrets } from './secrets.ts'

/** Resolves once the value is committed. It is not called again before then. */
export type Commit = (name: string, json: string) => Promise<void>

export type ProgressMethods = Pick<EffectContext, 'saved' | 'save' | 'once'>

export class Progress {
  readonly #idempotencyKey: string
  readonly #commit: Commit
  readonly #secrets: Secrets
  readonly #committed: Map<string, string>
  /** With those that are not committed yet. */
  readonly #latest: Map<string, string>
  /** The saves that have not begun. A later value takes the place of one with its name, so a loop cannot fill the memory. */
  readonly #waiting = new Map<string, Promise<void>>()
  /** The numbered names of `once` that have a value or are running. */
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
    const json = strictJson(value, 'value')
    const error = checkSaved(this.#latest, name, json)
    if (error !== undefined) throw new RangeError(error)
    const secret = this.#secrets.findIn(`${JSON.stringify(name)} ${json}`)
    if (secret)
      throw new TypeError(`a saved value contains the secret ${secret}; leave that part out`)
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

  async #once(stem: string, run: (idempotencyKey: string) => unknown): Promise<unknown> {
    let name = stem
    for (let number = 2; this.#used.has(name); number++) name = `${stem}#${number}`
    this.#used.add(name)
    try {
      if (!this.#committed.has(name)) await this.#runAndSave(name, run)
      return this.methods.saved(name)
    } catch (error) {
      // The next attempt may not fail here, so a retry within this one must get the same number.
      this.#used.delete(name)
      throw error
    }
  }

  async #runAndSave(name: string, run: (idempotencyKey: string) => unknown): Promise<void> {
    const error = checkSaved(this.#latest, name, '')
    if (error !== undefined) throw new RangeError(error)
    await this.#save(name, await run(uuidOf(`${this.#idempotencyKey}/${name}`)))
  }
}
