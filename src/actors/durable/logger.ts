/** The logger of users' code. It copies what it gets at once, to a bounded size, and never throws. */

import type { LogLevel } from '../../base/ports.ts'
import { abbreviate } from '../../core/durable/limits.ts'

/** Writes to the node's log, with the actor, the handler or effect, and the trace. A line is cut at about 4 KiB. */
export interface Logger {
  debug(message: string, fields?: object): void
  info(message: string, fields?: object): void
  warn(message: string, fields?: object): void
  error(message: string, fields?: object): void
}

export interface LogLine {
  readonly level: LogLevel
  readonly text: string
  /** A JSON value. */
  readonly fields: unknown
  /** About its size in characters. */
  readonly length: number
}

/** Where a node puts the lines of users' code. */
export interface UserLog {
  /** Lines below it are not even copied. */
  readonly level: LogLevel
  /** `dropped` counts further lines that were not kept. */
  write(origin: object, lines: readonly LogLine[], dropped?: number): void
}

const RANKS = { debug: 0, info: 1, warn: 2, error: 3 }
const MAX_LINE_LENGTH = 4096
const MAX_TEXT_LENGTH = 2000
const MAX_DEPTH = 6
/** What a value counts besides its text, which also limits their number. */
const VALUE_LENGTH = 8
const CUT = '…'

/** `hide` removes secrets. It gets whole strings, because a shortened one could keep a part of a secret. */
export function createLogger(
  lowest: LogLevel,
  write: (line: LogLine) => void,
  hide = (text: string) => text,
): Logger {
  const at = (level: LogLevel) => (message: unknown, given?: unknown) => {
    if (RANKS[level] < RANKS[lowest]) return
    const copier = new Copier(hide)
    const copy = copier.copy(message)
    const text = typeof copy === 'string' ? copy : `${JSON.stringify(copy)}`
    write({ level, text, fields: copier.copy(given), length: copier.length })
  }
  return { debug: at('debug'), info: at('info'), warn: at('warn'), error: at('error') }
}

/** Makes JSON values of anything, within the space of one line. */
class Copier {
  length = 0
  readonly #hide: (text: string) => string
  readonly #parents: object[] = []

  constructor(hide: (text: string) => string) {
    this.#hide = hide
  }

  copy(value: unknown): unknown {
    this.length += VALUE_LENGTH
    if (value === undefined || value === null || typeof value === 'boolean') return value
    try {
      if (typeof value === 'object') return this.#object(value)
      const text = this.#text(typeof value === 'function' ? '[function]' : String(value))
      return Number.isFinite(value) && text === String(value) ? value : text
    } catch {
      // A getter or a proxy has thrown.
      return '[unreadable]'
    }
  }

  #text(text: string): string {
    const space = Math.min(MAX_TEXT_LENGTH, MAX_LINE_LENGTH - this.length)
    const shown = abbreviate(this.#hide(text), Math.max(1, space))
    this.length += shown.length
    return shown
  }

  #object(value: object): unknown {
    if (ArrayBuffer.isView(value)) return this.#text(`[${value.byteLength} bytes]`)
    if (value instanceof Error || value instanceof URL) return this.#text(String(value))
    if (value instanceof Date) return this.#text(String(value.toJSON()))
    if (this.#parents.includes(value)) return '[circular]'
    if (this.#parents.length === MAX_DEPTH) return CUT
    this.#parents.push(value)
    try {
      const isList = Array.isArray(value) || value instanceof Set || value instanceof Map
      if (isList) return this.#each(value as Iterable<unknown>, (item) => this.copy(item), CUT)
      const member = (key: string) => [this.#text(key), this.copy(Reflect.get(value, key))]
      return Object.fromEntries(this.#each(Object.keys(value), member, [CUT, CUT]))
    } finally {
      this.#parents.pop()
    }
  }

  #each<Item, Copy>(items: Iterable<Item>, copy: (item: Item) => Copy, cut: Copy): Copy[] {
    const copies: Copy[] = []
    for (const item of items) {
      if (this.length >= MAX_LINE_LENGTH) return [...copies, cut]
      copies.push(copy(item))
    }
    return copies
  }
}
