/**
 * A gRPC message that is encoded once, with fixed-width placeholders for numbers. Numbers are
 * zero-padded decimals, so byte order matches numeric order.
 */

const DIGITS = 8
const PLACEHOLDER = '#'.repeat(DIGITS)

/** The placeholder for a number. */
export const placeholder = (): string => PLACEHOLDER

export class Template {
  readonly #frame: Buffer
  /** Offsets of the placeholders. */
  readonly #offsets: readonly number[]

  /** `message` is an encoded message that contains placeholders. */
  constructor(message: Uint8Array) {
    this.#frame = Buffer.alloc(5 + message.length)
    this.#frame.writeUInt32BE(message.length, 1)
    this.#frame.set(message, 5)
    const offsets: number[] = []
    for (
      let offset = this.#frame.indexOf(PLACEHOLDER);
      offset >= 0;
      offset = this.#frame.indexOf(PLACEHOLDER, offset + DIGITS)
    ) {
      offsets.push(offset)
    }
    this.#offsets = offsets
  }

  /** Returns a new frame with one number in each placeholder. */
  fill(numbers: readonly number[]): Buffer {
    if (numbers.length !== this.#offsets.length) {
      throw new Error(`got ${numbers.length} numbers for ${this.#offsets.length} placeholders`)
    }
    const frame = Buffer.allocUnsafeSlow(this.#frame.length)
    frame.set(this.#frame)
    for (let i = 0; i < numbers.length; i++) {
      putDecimal(frame, this.#offsets[i] as number, numbers[i] as number)
    }
    return frame
  }
}

function putDecimal(frame: Buffer, offset: number, value: number): void {
  let rest = value
  for (let i = offset + DIGITS - 1; i >= offset; i--) {
    frame[i] = 0x30 + (rest % 10)
    rest = Math.floor(rest / 10)
  }
}

export const decimal = (value: number): string => String(value).padStart(DIGITS, '0')
