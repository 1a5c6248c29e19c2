/**
 * Reads what Plasma 0.3.0 has stored. Its runs keep their rules until they end: a cancellation is thrown once, a
 * request is not withdrawn, a child has no owner, and cycles are not looked for. `isLegacy` marks those places.
 */

import { canonical, hashOf, isObject, shorten } from './values.ts'

const MAX_TEXT_LENGTH = 80

/** From version 1 to 2. There is no way back, because that code would misread the journal. */
export const migrateState = (state: { readonly status: string }): object =>
  state.status === 'none' ? state : { ...state, isLegacy: true }

/** It summarized a step's input in this way, or each member of that. */
function abbreviate(value: unknown): unknown {
  const text = canonical(value)
  if (text.length <= MAX_TEXT_LENGTH) return value
  return shorten(typeof value === 'string' ? value : text, MAX_TEXT_LENGTH / 2) + hashOf(value)
}

/** What a summary would have in place of this input. */
export function summarizeLike(summary: unknown, input: unknown): unknown {
  if (!isObject(summary) || !isObject(input)) return abbreviate(input)
  return Object.fromEntries(Object.entries(input).map(([name, each]) => [name, abbreviate(each)]))
}

/** Whether it is what a summary has for an object or an array. */
export const isAbbreviated = (text: string): boolean => /^[[{].*…\w+$/s.test(text)
