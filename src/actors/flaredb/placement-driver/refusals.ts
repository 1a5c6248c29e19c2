/**
 * Explains why a region has not executed an operator's step. A region passes on Raft's refusals as
 * single words, which tell a user nothing. The driver translates them, so that those of a node with
 * the previous release are covered too.
 */

import type { ChangeRejection } from '../../../core/raft/types.ts'
import type { AskFailure } from '../../../runtime/index.ts'
import type { TransferRejection } from '../../raft-peer/succession.ts'

/** A region takes these as success. */
type Harmless = 'already-leader' | 'nothing-to-change'

type Refusal =
  | Exclude<ChangeRejection | TransferRejection, Harmless>
  | 'not-ready'
  | 'not-here'
  | 'overloaded'
  | `region epoch mismatch: ${'stale' | 'ahead'}`

const CHANGING_REPLICAS = 'its replicas are being changed; try again'

const REFUSALS: Readonly<Record<string, string>> = {
  'not-leader': 'its leader has just changed; try again',
  'not-ready': 'its leader is not ready yet; try again',
  'not-here': 'it has just moved; try again',
  transferring: 'its leader is handing over to another replica; try again',
  overloaded: 'its leader has too many writes in progress; try again',
  unreachable: 'its leader cannot reach that store',
  unfit: 'that store is less fit to lead than the current leader; plasma status says why',
  behind: 'its replica on that store is still catching up',
  'learner-behind': 'its new replica is still catching up',
  'not-a-voter': 'its replica on that store is a learner',
  'no-voters': 'it would have no voter left',
  'change-pending': CHANGING_REPLICAS,
  'already-joint': CHANGING_REPLICAS,
  'not-joint': 'its replicas have just been changed; try again',
  'region epoch mismatch: stale': 'it has just been split, merged or moved; try again',
  'region epoch mismatch: ahead': 'its leader has yet to apply a split, merge or move; try again',
} satisfies Record<Refusal, string>

/** The texts go on from a sentence that names the region. An error that is a sentence is kept. */
export const explainRefusal = (error: string): string => REFUSALS[error] ?? error

export const NO_REPLY: Readonly<Record<AskFailure, string>> = {
  timeout: 'its leader has not replied in time; check whether the change was made',
  failed: 'its leader has failed while it handled the request; check whether the change was made',
  unreachable: "its leader's node is unreachable; try again",
  overloaded: "its leader's node is overloaded; try again",
}
