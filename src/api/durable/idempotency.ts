/** What an actor stores about a call with an idempotency key. */

import { hash } from 'node:crypto'
import type { RoutedCall } from '../../core/durable/iam.ts'
import type { ActorCall } from '../../core/durable/types.ts'

const digest = (text: string): string => hash('sha256', text, 'base64url').slice(0, 22)

/** Each principal has its own keys, so none can read or suppress another's calls. */
export function onceOf(
  { handler, input, idempotencyKey }: Omit<ActorCall, 'actor' | 'id'>,
  principal = '',
): RoutedCall['once'] {
  if (idempotencyKey === undefined) return undefined
  const checksum = digest(`${handler} ${canonical(input)}`)
  return { hash: digest(`${principal}\0${idempotencyKey}`), checksum }
}

/** Clients may space and order the same input differently. */
function canonical(json: string): string {
  const sorted = (_: string, value: unknown): unknown =>
    typeof value === 'object' && value !== null && !Array.isArray(value)
      ? Object.fromEntries(Object.entries(value).sort(([a], [b]) => (a < b ? -1 : 1)))
      : value
  try {
    return JSON.stringify(JSON.parse(json, sorted))
  } catch {
    return json
  }
}
