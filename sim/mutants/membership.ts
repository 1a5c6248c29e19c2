/** Mutants of the roster, of admission by key and of the membership actor. */

import { edit, type Mutant } from './mutant.ts'

export const MEMBERSHIP_MUTANTS: readonly Mutant[] = [
  {
    name: 'removal-ignores-quorum',
    breaks: 'a removal is refused unless a majority of the other voters is up',
    edits: [edit('core/membership/availability.ts', 'running * 2 > voters.length', 'running > 0')],
  },
  {
    name: 'removal-keeps-version',
    breaks: 'every change of the roster has a new version',
    edits: [
      edit(
        'core/membership/roster.ts',
        'const next = { ...roster, version: roster.version + 1, members }',
        'const next = { ...roster, members }',
      ),
    ],
  },
  {
    name: 'older-roster-adopted',
    breaks: "the version of a node's cached roster never goes back",
    edits: [
      edit(
        'core/membership/standing.ts',
        'next.version > current.version',
        'next.version !== current.version',
      ),
    ],
  },
  {
    name: 'non-member-roster-adopted',
    breaks: 'only a member can present a newer roster',
    edits: [
      edit(
        'core/membership/admission.ts',
        'roster !== undefined && isMember(roster, peer)',
        'roster !== undefined',
      ),
    ],
  },
  {
    name: 'provisional-roster-passed-on',
    breaks: 'a node shows its peers only a confirmed roster',
    edits: [
      edit('core/membership/admission.ts', 'roster: this.confirmedRoster', 'roster: this.roster'),
    ],
  },
  {
    name: 'forged-roster-kept',
    breaks: 'a node drops a provisional roster whose source was removed',
    edits: [
      edit(
        'core/membership/roster-cache.ts',
        '!other.members.some(({ key }) => key === source.key)',
        'false',
      ),
    ],
  },
  {
    name: 'revoked-link-kept',
    breaks: 'a removal closes the links of the removed node',
    edits: [edit('core/membership/admission.ts', '.map(({ name }) => name)', '.flatMap(() => [])')],
  },
  {
    name: 'change-not-resumed',
    breaks: 'a new leader continues the changes of its predecessor',
    edits: [
      edit(
        'actors/membership/leader.ts',
        'this.#startRound())\n    this.#timer.start(0)',
        'this.#startRound())',
      ),
    ],
  },
  {
    name: 'store-not-drained',
    breaks: 'a member leaves the roster only after its replicas have moved',
    edits: [
      edit('core/membership/plan.ts', "ownStoreOf(observed, member)?.state === 'gone'", 'true'),
    ],
  },
]
