/** Copies users' values for one entry of a history: up to a size, and without what the kind omits. */

import { parseJson } from '../../../base/json.ts'
import { isObject } from '../../../core/durable/changes.ts'
import { abbreviate, HISTORY_VALUE_BYTES } from '../../../core/durable/limits.ts'

const OMITTED = '(omitted)'
const MORE = '…'
/** So that one large value leaves space for the others. */
const ONE_VALUE_BYTES = HISTORY_VALUE_BYTES / 8
const MAX_DEPTH = 8

export class Excerpts {
  readonly omit: readonly string[]
  #leftBytes = HISTORY_VALUE_BYTES
  /** Of the present value. */
  #budget = 0

  constructor(omit: readonly string[]) {
    this.omit = omit
  }

  get isFull(): boolean {
    return this.#leftBytes <= 0
  }

  /** `names` are those of what the value belongs to. */
  of(value: unknown, ...names: readonly (string | undefined)[]): unknown {
    if (value === undefined) return value
    if (this.omit.some((name) => names.includes(name))) return OMITTED
    this.#budget = ONE_VALUE_BYTES
    const copy = this.#copy(value, 0)
    this.#leftBytes -= ONE_VALUE_BYTES - this.#budget
    return copy
  }

  /** Empty text stands for no value. */
  ofJson(json: string, ...names: readonly (string | undefined)[]): unknown {
    return json === '' ? undefined : this.of(parseJson(json), ...names)
  }

  #copy(value: unknown, depth: number): unknown {
    this.#budget -= 4
    if (value instanceof Uint8Array) return `(${value.length} bytes)`
    if (typeof value === 'string') return this.#text(value)
    if (!isObject(value)) return value
    if (depth === MAX_DEPTH) return MORE
    const isList = Array.isArray(value)
    const members: [string, unknown][] = []
    for (const name in value) {
      if (this.#budget <= 0) {
        members.push([MORE, MORE])
        break
      }
      const shown = isList ? name : this.#text(name)
      members.push([shown, this.omit.includes(name) ? OMITTED : this.#copy(value[name], depth + 1)])
    }
    return isList ? members.map(([, each]) => each) : Object.fromEntries(members)
  }

  #text(text: string): string {
    const shown = abbreviate(text, Math.max(32, Math.min(this.#budget, ONE_VALUE_BYTES / 4)))
    this.#budget -= shown.length
    return shown
  }
}
