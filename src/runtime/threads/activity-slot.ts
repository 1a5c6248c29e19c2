/**
 * Shared memory in which a worker thread names the code that it is running, so that the main thread
 * can tell what a thread is stuck in, or what it died in.
 */

/** In UTF-16 code units. */
const MAX_NAME_LENGTH = 2048
const [SEQUENCE, BYTES] = [0, 1]
const HEADER_BYTES = 8

export class ActivitySlot {
  readonly memory: SharedArrayBuffer
  readonly #header: Int32Array
  readonly #name: Buffer

  constructor(memory = new SharedArrayBuffer(HEADER_BYTES + 2 * MAX_NAME_LENGTH)) {
    this.memory = memory
    this.#header = new Int32Array(memory, 0, 2)
    this.#name = Buffer.from(memory, HEADER_BYTES)
  }

  /** Odd during an activity, and different for each. */
  get sequence(): number {
    return Atomics.load(this.#header, SEQUENCE)
  }

  /** Activities do not nest. A long name is truncated. */
  begin(name: string): void {
    this.#header[BYTES] = this.#name.write(name, 'utf16le')
    Atomics.add(this.#header, SEQUENCE, 1)
  }

  end(): void {
    Atomics.add(this.#header, SEQUENCE, 1)
  }

  /** The name of the current activity, if there is one. */
  read(): string | undefined {
    const { sequence } = this
    const name = this.#name.toString('utf16le', 0, this.#header[BYTES])
    return (sequence & 1) === 1 && sequence === this.sequence ? name : undefined
  }
}

/**
 * Finds an activity that spans `limit` intervals between checks. It counts checks instead of time,
 * because a pause of the whole process also pauses the checks.
 */
export class OverrunDetector {
  readonly #slot: ActivitySlot
  readonly #limit: number
  #sequence = 0
  #intervals = 0

  constructor(slot: ActivitySlot, limit: number) {
    this.#slot = slot
    this.#limit = limit
  }

  /** Returns the name of the activity if it has exceeded the limit. */
  check(): string | undefined {
    const name = this.#slot.read()
    const { sequence } = this.#slot
    this.#intervals = sequence === this.#sequence ? this.#intervals + 1 : 0
    this.#sequence = sequence
    return this.#intervals >= this.#limit ? name : undefined
  }
}
