/** The latest lines of a node's log, which it keeps in memory for `plasma bug-report`. */

/** The errors may take this many characters in all, and so may the other lines. */
const MAX_LENGTH = 256 * 1024
const MAX_LINE_LENGTH = 16 * 1024
/** Matches the start of pino's lines at the levels `error` and `fatal`. */
const IS_ERROR = /^\{"level":[56]0/

interface Queue {
  readonly lines: { readonly number: number; readonly text: string }[]
  length: number
}

/**
 * Errors are kept apart, because the warnings that follow a fault would soon displace its cause.
 */
export class RecentLines {
  readonly #errors: Queue = { lines: [], length: 0 }
  readonly #others: Queue = { lines: [], length: 0 }
  #count = 0

  add(text: string): void {
    if (text.length > MAX_LINE_LENGTH) return
    const queue = IS_ERROR.test(text) ? this.#errors : this.#others
    queue.lines.push({ number: this.#count++, text })
    queue.length += text.length
    while (queue.length > MAX_LENGTH) queue.length -= queue.lines.shift()?.text.length ?? 0
  }

  /** Oldest first. */
  get all(): string[] {
    return [...this.#errors.lines, ...this.#others.lines]
      .sort((a, b) => a.number - b.number)
      .map(({ text }) => text)
  }
}
