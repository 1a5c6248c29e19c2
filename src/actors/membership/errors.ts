/** The failures of a membership request that are not refusals of the change. */

import type { MembershipError } from './protocol.ts'

export const NO_LEADER: MembershipError = {
  code: 'no-leader',
  message: 'no leader can be reached; make sure that a majority of the voters runs, and try again',
}

export const BUSY: MembershipError = {
  code: 'no-leader',
  message: 'too many membership requests are waiting; try again',
}

export const UNDETERMINED: MembershipError = {
  code: 'timeout',
  message: 'the change may or may not have been made; check with plasma member list',
}

const WRITE_REFUSED: MembershipError = {
  code: 'no-leader',
  message: 'the leader is overloaded or low on disk space; check with plasma status, and try again',
}

/** By the outcome of the roster's write. */
export const WRITE_ERRORS = { fenced: NO_LEADER, refused: WRITE_REFUSED, unknown: UNDETERMINED }
