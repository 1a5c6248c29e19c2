/**
 * Shared memory in which a worker thread shows that it makes progress, and names the code that it is
 * running. From it the main thread can tell what a thread is stuck in, or what it died in.
 */

/** In UTF-16 code units. */
const MAX_NAME_LENGTH = 2048
const [SEQUENCE, LENGTH, CHECKSUM] = [0, 1, 2]
const HEADER_BYTES = 12

export interface Activity {
  /** The parts that were passed to `begin`, each followed by a NUL. A long name is truncated. */
  readonly name: string
  readonly checksum: number
}

export class ActivitySlot {
  readonly memory: SharedArrayBuffer
  readonly #header: Uint32Array
  readonly #name: Uint16Array

  constructor(memory = new SharedArrayBuffer(HEADER_BYTES + 2 * MAX_NAME_LENGTH)) {
    this.memory = memory
    this.#header = new Uint32Array(memory, 0, 3)
    this.#name = new Uint16Array(memory, HEADER_BYTES)
  }

  /** Odd during an activity. It changes with each activity and each heartbeat. */
  get sequence(): number {
    return Atomics.load(this.#header, SEQUENCE)
  }

  /** Activities do not nest. */
  begin(parts: readonly string[], checksum: number): void {
    // For short strings, this loop is four times faster than joining them for `Buffer.write`.
    const name = this.#name
    let length = 0
    for (const part of parts) {
      for (let i = 0; i < part.length; i++) name[length++] = part.charCodeAt(i)
      name[length++] = 0
    }
    this.#header[LENGTH] = length
    this.#header[CHECKSUM] = checksum
    Atomics.add(this.#header, SEQUENCE, 1)
  }

  end(): void {
    Atomics.add(this.#header, SEQUENCE, 1)
  }

  heartbeat(): void {
    Atomics.add(this.#header, SEQUENCE, 2)
  }

  /** The current activity, if there is one. */
  read(): Activity | undefined {
    const { sequence } = this
    const name = String.fromCharCode(...this.#name.subarray(0, this.#header[LENGTH]))
    const checksum = this.#header[CHECKSUM] as number
    return (sequence & 1) === 1 && sequence === this.sequence ? { name, checksum } : undefined
  }
}

/** Counts checks instead of time, because a pause of the whole process also pauses the checks. */
export class StallDetector {
  readonly #slot: ActivitySlot
  #sequence = 0
  #intervals = 0

  constructor(slot: ActivitySlot) {
    this.#slot = slot
  }

  /** Returns for how many intervals between checks the thread has made no progress. */
  check(): number {
    const { sequence } = this.#slot
    this.#intervals = sequence === this.#sequence ? this.#intervals + 1 : 0
    this.#sequence = sequence
    return this.#intervals
  }
}
