/**
 * The `plasma/iam` package export: evaluates policies in process, with the same code as the nodes.
 * Local decisions are not audited, and a snapshot does not follow later changes.
 */

import { PolicyBook } from '../core/iam/policy/book.ts'
import { RECORD_KINDS } from '../core/iam/policy/records.ts'
import type { Snapshot } from '../core/iam/snapshot.ts'
import type { Iam } from './iam.ts'

export { decide } from '../core/iam/decide.ts'
export { type Explanation, explain } from '../core/iam/explain.ts'
export { Snapshot } from '../core/iam/snapshot.ts'
export type { Asked, Decision, Policy, PrincipalRef, ResourceRef } from '../core/iam/types.ts'

const TRIES = 10

/** Reads a consistent snapshot of a cluster's policy. Requires permission to list all records. */
export async function policyOf(iam: Iam): Promise<Snapshot> {
  for (let tries = 0; tries < TRIES; tries++) {
    const revision = await revisionOf(iam)
    const book = new PolicyBook()
    for (const kind of RECORD_KINDS) {
      for await (const kept of iam.records(kind)) book.put(kept.record, kept.revision)
    }
    book.reached(revision)
    if ((await revisionOf(iam)) === revision) return book.snapshot
  }
  throw new Error(`the policy changed during each of ${TRIES} attempts to read it`)
}

const revisionOf = async (iam: Iam): Promise<number> =>
  Number((await iam.list({ kind: 'org', within: '', pageSize: 1, pageToken: '' })).revision)
