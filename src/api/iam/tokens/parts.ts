/** What everything about tokens stands on, handed over when a thread's part of it is put together. */

import type { Clock } from '../../../base/ports/clock.ts'
import type { Meter } from '../../../base/ports/meter.ts'
import type { RandomBytes } from '../../../base/ports/random.ts'
import type { TokenBook } from '../../../core/iam/token/book.ts'
import type { PrincipalRef, ResourceRef } from '../../../core/iam/types.ts'
import type { Caller } from '../../gate/caller.ts'
import type { RecordStore } from '../state/record-store.ts'
import type { Witness } from './noted-desk.ts'
import type { FetchJson } from './outside/guarded-fetch.ts'

export interface TokenParts {
  readonly ledger: RecordStore
  /** Follows the records. */
  readonly book: TokenBook
  /** Once the book has all that was written before, a part of a second later. It costs nothing, however often asked for. */
  readonly catchUp: () => Promise<unknown>
  readonly policy: TokenPolicy
  readonly clock: Clock
  /** Of which keys and names are made. */
  readonly draw: RandomBytes
  /** Who issues tokens, as they say it, and whom they are for unless somebody else is named. */
  readonly issuer: string
  /** The SPIFFE trust domain that a client certificate must have to name a principal. Undefined: any. */
  readonly trustDomain?: string | undefined
  /** The cluster's: the current one first. */
  readonly secrets: readonly string[]
  /** The way in while nobody may administer the system; undefined: it is not that credential. */
  readonly bootstrap: (credential: string) => Caller | undefined
  readonly meter: Meter
  readonly witness: Witness
  /** Fetches what outside issuers publish. */
  readonly fetch: FetchJson
}

/** Somebody, and the scope that his proof is narrowed to; empty: nothing. */
export interface Narrowed {
  readonly principal: PrincipalRef
  readonly scope: string
}

/** What tokens need to know of the policy. */
export interface TokenPolicy {
  /** False: this node does not know it, or has not heard of it for too long. */
  readonly isKnown: boolean
  /** There is such a principal, and nobody has disabled it. */
  isActive(principal: PrincipalRef): boolean
  /** Within what the proof is narrowed to. */
  may(who: Narrowed, action: string, resource: ResourceRef): boolean
}
