import { type Bytes, compareBytes, equalBytes } from '../../../base/bytes.ts'
import type { Size } from './entry.ts'

export interface SplitPoints {
  readonly keys: readonly Bytes[]
  /** The size of each part except the last. */
  readonly sizes: readonly Size[]
}

/** A key and the total size of the rows before it. */
interface Sample {
  readonly key: Bytes
  readonly before: Size
}

const MAX_SAMPLES = 1024
const FIRST_STEP_BYTES = 1024
const ZERO_SIZE: Size = { rows: 0, bytes: 0 }

/**
 * Samples a region's keys at regular byte intervals to find split keys that give equal parts. Never
 * proposes the first key.
 */
export class SplitSampler {
  #samples: Sample[] = []
  /** The sampling interval in bytes. It doubles when there are too many samples. */
  #step = FIRST_STEP_BYTES
  #key: Bytes | undefined
  #rows = 0
  #bytes = 0

  get size(): Size {
    return { rows: this.#rows, bytes: this.#bytes }
  }

  /** Rows must be added in key order. */
  add(key: Bytes, bytes: number): void {
    if (this.#key === undefined) {
      this.#key = key
    } else if (!equalBytes(this.#key, key)) {
      this.#key = key
      const last = this.#samples.at(-1)?.before.bytes ?? 0
      if (this.#bytes - last >= this.#step) this.#addSample(key)
    }
    this.#rows += 1
    this.#bytes += bytes
  }

  /** Returns fewer parts than requested if there are too few samples. */
  splitPoints(parts: number): SplitPoints {
    const chosen: Sample[] = []
    for (let part = 1; part < parts; part++) {
      const sample = this.#nearest((this.#bytes * part) / parts)
      if (sample !== undefined && !chosen.includes(sample)) chosen.push(sample)
    }
    return { keys: chosen.map(({ key }) => key), sizes: sizesOf(chosen) }
  }

  /** Estimates the sizes of the parts for the given split keys. */
  sizesAt(keys: readonly Bytes[]): readonly Size[] {
    return sizesOf(keys.map((key) => ({ key, before: this.#before(key) })))
  }

  #addSample(key: Bytes): void {
    this.#samples.push({ key: key.slice(), before: this.size })
    if (this.#samples.length < MAX_SAMPLES) return
    this.#samples = this.#samples.filter((_, index) => index % 2 === 1)
    this.#step *= 2
  }

  #nearest(bytes: number): Sample | undefined {
    const distance = ({ before }: Sample): number => Math.abs(before.bytes - bytes)
    let best: Sample | undefined
    for (const sample of this.#samples) {
      if (best === undefined || distance(sample) < distance(best)) best = sample
    }
    return best
  }

  #before(key: Bytes): Size {
    const later = this.#samples.find((sample) => compareBytes(sample.key, key) >= 0)
    return later?.before ?? this.size
  }
}

function sizesOf(splitPoints: readonly Sample[]): readonly Size[] {
  return splitPoints.map(({ before }, index) => {
    const startTs = splitPoints[index - 1]?.before ?? ZERO_SIZE
    return { rows: before.rows - startTs.rows, bytes: before.bytes - startTs.bytes }
  })
}
