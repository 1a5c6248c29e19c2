/** A part of a range that is listened to: what one region is asked for, and how far that is told. */

import { type Bytes, compareBytes } from '../../../../base/bytes.ts'
import type { Range } from '../descriptor.ts'
import { later } from '../timestamps.ts'
import type { Timestamp } from '../types.ts'
import type { ChangesRest, ChangesTold } from './types.ts'

export interface Part extends Range {
  /** All changes at or below are told. */
  readonly since: Timestamp
  /** Of a page that left something over: what lies behind is told, too. */
  readonly rest: ChangesRest | undefined
}

/** Another region begins at `key`, which lies within. A page that was half told was read from the end. */
export function cutPart(part: Part, key: Bytes): readonly [below: Part, above: Part] {
  const { since, rest } = part
  const below = { ...part, to: key }
  const above = { ...part, from: key }
  if (rest === undefined) return [below, above]
  const begun = compareBytes(rest.key, key) < 0
  return begun
    ? [below, { ...above, since: rest.until, rest: undefined }]
    : [{ ...below, since: later(since, rest.since), rest: undefined }, above]
}

export function toldPart(part: Part, { resolved, rest }: ChangesTold): Part {
  if (rest === undefined) return { ...part, since: later(part.since, resolved), rest }
  return { ...part, since: later(part.since, rest.since), rest }
}
