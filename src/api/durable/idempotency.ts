/** What an actor stores about a call with an idempotency key. */

import { checksumOf } from '../../actors/durable/protocol.ts'
import { shortDigest } from '../../base/crypto.ts'
import type { RoutedCall } from '../../core/durable/iam.ts'
import type { ActorCall } from '../../core/durable/types.ts'

/**
 * Each principal has its own keys, so none can read or suppress another's calls. The checksum is left to the actor's
 * host, unless that may be of a release before 0.4.
 */
export function onceOf(
  { handler, input, idempotencyKey }: Omit<ActorCall, 'actor' | 'id'>,
  principal = '',
  withChecksum = false,
): RoutedCall['once'] {
  if (idempotencyKey === undefined) return undefined
  const checksum = withChecksum ? checksumOf({ handler, input }) : ''
  return { hash: shortDigest(`${principal}\0${idempotencyKey}`), checksum }
}
