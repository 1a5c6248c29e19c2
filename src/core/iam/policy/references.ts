/** Finds the records that refer to a principal or a role, without a scan of the policy. */

import type { Binding, PrincipalRef } from '../types.ts'
import type { GroupRecord, RecordKind, RecordTypes } from './records.ts'

/** A binding refers to its principal and its role, and a group to its members. */
export type ReferrerKind = 'binding' | 'group'
export type Referent = PrincipalRef | { readonly kind: 'role'; readonly id: string }

type AnyRecord = RecordTypes[RecordKind] | undefined

export class References {
  /** The IDs of the referrers. */
  readonly #ids = new Map<string, Set<string>>()

  /** Call for every change of a record. Undefined means that it does not exist. */
  update(kind: RecordKind, id: string, before: AnyRecord, after: AnyRecord): void {
    for (const key of keysOf(kind, before)) {
      const ids = this.#ids.get(key)
      if (ids?.delete(id) && ids.size === 0) this.#ids.delete(key)
    }
    for (const key of keysOf(kind, after))
      this.#ids.set(key, (this.#ids.get(key) ?? new Set()).add(id))
  }

  idsOf(kind: ReferrerKind, referent: Referent): readonly string[] {
    return [...(this.#ids.get(keyOf(kind, referent)) ?? [])]
  }
}

const keyOf = (referrer: RecordKind, { kind, id }: Referent): string => `${referrer} ${kind}/${id}`

function keysOf(kind: RecordKind, record: AnyRecord): readonly string[] {
  if (record === undefined) return []
  if (kind === 'group') return (record as GroupRecord).members.map((member) => keyOf(kind, member))
  if (kind !== 'binding') return []
  const { principal, role } = record as Binding
  return [keyOf(kind, principal), keyOf(kind, { kind: 'role', id: role })]
}
