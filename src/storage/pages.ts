import { concatBytes } from '../base/bytes.ts'
import type { KeyRange, PageLimit, Row } from './store.ts'

/** The default page size of scans. */
export const DEFAULT_PAGE_LIMIT: PageLimit = { rows: 1000, bytes: 512 * 1024 }

/** The part of a forward range that follows a page of its rows. */
export function rangeAfter(range: KeyRange, rows: readonly Row[]): KeyRange {
  const last = rows.at(-1)
  return last === undefined ? range : { ...range, from: concatBytes(last[0], Uint8Array.of(0)) }
}
