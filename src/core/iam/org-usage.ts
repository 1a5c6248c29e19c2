/**
 * Counts the size of each org's records. Every thread of every node keeps IAM's records in memory,
 * so without a limit, one tenant could make all nodes run out of memory, and again at each start.
 */

import { scopeOfId } from './policy/records.ts'

/** The limit on the size of an org's policy records. Its credentials have the same limit again. */
export const ORG_QUOTA_BYTES = 32 * 1024 * 1024

/** What a record counts besides its text, for its entries in tables and indexes. */
const RECORD_BYTES = 256

/** Returns the bytes that a record counts towards a quota. An absent record counts none. */
export const quotaBytesOf = (record: object | undefined): number =>
  record === undefined ? 0 : RECORD_BYTES + JSON.stringify(record).length

export class OrgUsage {
  readonly #bytes = new Map<string, number>()

  /** Returns the usage of the org to which the ID belongs, or 0 for an ID of the system level. */
  bytesOf(id: string): number {
    return this.#bytes.get(scopeOfId(id).org ?? '') ?? 0
  }

  /** Counts a change of the record with this ID. Undefined means that the record does not exist. */
  update(id: string, before: object | undefined, after: object | undefined): void {
    const { org } = scopeOfId(id)
    if (org === undefined) return
    this.#bytes.set(org, this.bytesOf(id) + quotaBytesOf(after) - quotaBytesOf(before))
  }
}
