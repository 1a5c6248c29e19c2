/**
 * The namespace that holds the durable actors. It is created on first use, and FlareDB's clients cannot use, drop or
 * convert it.
 */

import { namespaceId } from './types.ts'

export const RESERVED_NAMESPACE = {
  id: namespaceId(0),
  name: '_actors',
  /** For a client that tries. */
  advice: 'it holds the durable actors, so use "plasma actor" or the actor client',
} as const
