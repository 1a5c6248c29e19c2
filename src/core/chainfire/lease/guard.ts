import type { LeaseGuard, RevokeGuard } from '../kv/types.ts'
import { spanContains, spanOf } from '../mvcc/key-span.ts'
import type { KeyText } from '../mvcc/key-text.ts'
import type { Lessor } from './lessor.ts'

export const ownersMatch = (guards: readonly LeaseGuard[], lessor: Lessor): boolean =>
  guards.every(({ id, owner }) => (lessor.get(id)?.owner ?? owner) === owner)

/**
 * Whether a lease still matches what its revoke was authorized for. `keys` are its keys, sorted.
 */
export function mayRevoke(guard: RevokeGuard, owner: string, keys: readonly KeyText[]): boolean {
  if (guard.owner !== owner) return false
  let next = 0
  for (const { key, rangeEnd } of guard.deletable) {
    const span = spanOf(key, rangeEnd)
    while (next < keys.length && spanContains(span, keys[next] as KeyText)) next++
  }
  return next === keys.length
}
