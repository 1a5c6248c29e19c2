/** The schemas for the fields of a node-local actor's messages, exported as `field`. */

import { text as anyText, MalformedMessage, type Schema } from '../base/schema.ts'

export {
  bool,
  bytes,
  count,
  id,
  int,
  list,
  nothing,
  oneOf,
  optional,
  pair,
  struct,
  union,
} from '../base/schema.ts'
export { actorRef } from '../runtime/protocol.ts'

/** A string of valid Unicode, of at most `max` UTF-16 code units. */
export function text(max: number): Schema<string> {
  const schema = anyText(max)
  const decode = (input: unknown): string => {
    const value = schema.decode(input)
    // The encoding between threads and nodes would replace an unpaired surrogate.
    if (value.isWellFormed()) return value
    throw new MalformedMessage('', 'valid Unicode')
  }
  return { ...schema, decode }
}
