/** The messages that have arrived, and that the application has not taken yet. */

export class Inbox<T> {
  readonly items: T[] = []
  #wake: (() => void) | undefined

  push(item: T): void {
    this.items.push(item)
    this.#wake?.()
  }

  /** Resolves to undefined once the signal has aborted. Only one caller may wait. */
  async take(signal?: AbortSignal): Promise<T | undefined> {
    if (this.items.length === 0 && !signal?.aborted) {
      const wake = (): void => this.#wake?.()
      signal?.addEventListener('abort', wake)
      await new Promise<void>((resolve) => {
        this.#wake = resolve
      })
      signal?.removeEventListener('abort', wake)
    }
    return signal?.aborted ? undefined : this.items.shift()
  }
}
