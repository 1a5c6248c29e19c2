/** The parts of a backup that may be stale or are missing. A backup without any is complete. */

import { type Bytes, EMPTY, equalBytes, keyText, ownBytes } from '../../base/bytes.ts'
import type { Defect } from './records.ts'

/** Keeps the manifest far below the limit of a frame. */
const MAX_LISTED_BYTES = 512 * 1024
const MAX_SHOWN_KEY_BYTES = 64

/** A defect of a group, or of all of FlareDB. */
export const defectOf = (part: Defect['part'], state: Defect['state'], reason: string): Defect => ({
  part,
  namespace: '',
  from: EMPTY,
  to: EMPTY,
  state,
  reason,
})

/** Joins adjacent ranges. Once it is full, one entry per state stands for all further defects. */
export class DefectList {
  readonly items: Defect[] = []
  #bytes = 0

  add({ part, namespace, from, to, state, reason }: Defect): void {
    const defect = { part, namespace, from: ownBytes(from), to: ownBytes(to), state, reason }
    const last = this.items.at(-1)
    if (last !== undefined && continues(defect, last)) {
      this.items[this.items.length - 1] = { ...last, to: defect.to }
      this.#bytes += to.length - last.to.length
      return
    }
    this.#bytes += 32 + namespace.length + from.length + to.length + reason.length
    if (this.#bytes <= MAX_LISTED_BYTES) this.items.push(defect)
    else {
      const rest = defectOf(part, state, 'further key ranges, too many to list')
      if (!this.items.some((each) => isAlike(each, rest))) this.items.push(rest)
    }
  }
}

const isAlike = (a: Defect, b: Defect): boolean =>
  a.part === b.part && a.namespace === b.namespace && a.state === b.state && a.reason === b.reason

const continues = (next: Defect, last: Defect): boolean =>
  isAlike(next, last) && last.to.length > 0 && equalBytes(last.to, next.from)

const PREDICATES: Readonly<Record<Defect['state'], string>> = {
  stale: 'may be stale',
  missing: 'is missing',
  unfinished: 'is unfinished',
}

/** One line, with long keys shortened. */
export function describeDefect({ part, namespace, from, to, state, reason }: Defect): string {
  const name = namespace === '' ? part : `${part}/${namespace}`
  const range = `${from.length > 0 ? ` from ${quote(from)}` : ''}${to.length > 0 ? ` below ${quote(to)}` : ''}`
  return `${name}${range} ${PREDICATES[state]}: ${reason}`
}

/** For a log record or an error, which should stay short. */
export function describeDefects(defects: readonly Defect[]): string {
  const shown = defects.slice(0, 10).map(describeDefect)
  if (defects.length > shown.length) shown.push(`and ${defects.length - shown.length} more`)
  return shown.join('; ')
}

function quote(key: Bytes): string {
  const text = keyText(key.subarray(0, MAX_SHOWN_KEY_BYTES)).replace(
    /[^ -~]|["\\]/g,
    (char) => `\\x${char.charCodeAt(0).toString(16).padStart(2, '0')}`,
  )
  return `"${text}"${key.length > MAX_SHOWN_KEY_BYTES ? '...' : ''}`
}
