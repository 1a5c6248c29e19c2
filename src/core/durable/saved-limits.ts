/**
 * The rules for the values that an attempt of an effect saves. They are separate from the storage of those values
 * (`saved.ts`), because users' workers check them too, and must not load the codecs of an actor's rows.
 */

import {
  checkSize,
  MAX_SAVED_BYTES,
  MAX_SAVED_NAME_BYTES,
  MAX_SAVED_VALUES,
  utf8Length,
} from './limits.ts'
import type { SavedValues } from './types.ts'

export const NOTHING_SAVED: SavedValues = new Map()

/** Returns an error message if the value cannot be added to `saved`. */
export function checkSaved(saved: SavedValues, name: unknown, json: string): string | undefined {
  if (typeof name !== 'string' || !/^[^\0]+$/.test(name) || !name.isWellFormed())
    return 'the name of a saved value must be a non-empty string of valid Unicode'
  let bytes = utf8Length(name) + utf8Length(json)
  for (const [other, text] of saved)
    if (other !== name) bytes += utf8Length(other) + utf8Length(text)
  if (bytes > MAX_SAVED_BYTES)
    return `the saved values would have ${bytes} bytes, and the limit is ${MAX_SAVED_BYTES}; store them elsewhere, and save a reference`
  if (saved.size >= MAX_SAVED_VALUES && !saved.has(name))
    return `an effect can save ${MAX_SAVED_VALUES} values; save a position under one name instead`
  return checkSize('the name of a saved value', name, MAX_SAVED_NAME_BYTES)
}
