/** The schemas for the fields of a node-local actor's messages, exported as `field`. */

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
  text,
  union,
} from '../base/schema.ts'
export { actorRef } from '../runtime/protocol.ts'
