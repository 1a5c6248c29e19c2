/**
 * The doors' faces speak in promises. They change nothing in a run: after every event that may have settled one, all that
 * follows from it runs before the next event, in the order it was asked for.
 */

import { dispatch, type ExternalCaller, handleAll } from '../../../src/runtime/index.ts'

export class Stirring {
  #isStirred = false

  /** A promise may have been settled since. Most events settle none, and waiting costs time. */
  get isStirred(): boolean {
    return this.#isStirred
  }

  stir(): void {
    this.#isStirred = true
  }

  /** Between two events. */
  async settle(): Promise<void> {
    this.#isStirred = false
    await new Promise((resolve) => setImmediate(resolve))
  }

  /** The same external for calls with promises. */
  around(external: ExternalCaller): ExternalCaller {
    return {
      send: (to, message) => external.send(to, message),
      ask: (to, message, timeoutMs, onResult) =>
        external.ask(to, message, timeoutMs, (result) => {
          this.stir()
          onResult(result)
        }),
      openPort: (kind, handlers) =>
        external.openPort(
          kind,
          handleAll(kind.protocol, (message, from) => {
            this.stir()
            dispatch(handlers, message, from)
          }),
        ),
      nowMs: () => external.nowMs(),
      isConnected: (node) => external.isConnected(node),
      after: (afterMs, callback) =>
        external.after(afterMs, () => {
          this.stir()
          callback()
        }),
    }
  }
}
