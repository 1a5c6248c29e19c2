/** Mutants of the roster, of admission by key and of the membership actor. */

import { edit, mutant } from './mutant.ts'

export const MEMBERSHIP = [
  mutant(
    'upgrade-skips-disks',
    'no member can be rolled back once the cluster version is raised',
    edit('core/membership/upgrade.ts', 'reportOf(each).disk >= version', 'each !== undefined'),
  ),
  mutant(
    'removal-ignores-quorum',
    'a removal is refused unless a majority of the other voters is up',
    edit('core/membership/availability.ts', 'running * 2 > voters.length', 'running > 0'),
  ),
  mutant(
    'removal-returns-early',
    'a node may be stopped for good as soon as its removal has returned',
    edit(
      'core/membership/changes.ts',
      'return memberWithId(roster, change.id) === undefined',
      'return true',
    ),
  ),
  mutant(
    'removal-skips-drain',
    'a removal returns only when no region depends on the node',
    edit(
      'core/membership/plan.ts',
      "ownStoreOf(observed, member)?.state === 'gone'",
      'member !== undefined',
    ),
  ),
  mutant(
    'removal-keeps-version',
    'every change of the roster has a new version',
    edit(
      'core/membership/roster.ts',
      'const next = { ...roster, version: roster.version + 1, members }',
      'const next = { ...roster, members }',
    ),
  ),
  mutant(
    'older-roster-adopted',
    "the version of a node's cached roster never goes back",
    edit(
      'core/membership/standing.ts',
      'next.version > current.version',
      'next.version !== current.version',
    ),
  ),
  mutant(
    'non-member-roster-adopted',
    'only a member can present a newer roster',
    edit(
      'core/membership/admission.ts',
      'roster !== undefined && isMember(roster, peer)',
      'roster !== undefined',
    ),
  ),
  mutant(
    'provisional-roster-passed-on',
    'a node shows its peers only a confirmed roster',
    edit('core/membership/admission.ts', 'roster: this.confirmedRoster', 'roster: this.roster'),
  ),
  mutant(
    'forged-roster-kept',
    'a node drops a provisional roster whose source was removed',
    edit(
      'core/membership/roster-cache.ts',
      '!other.members.some(({ key }) => key === source.key)',
      'false',
    ),
  ),
  mutant(
    'revoked-link-kept',
    'a removal closes the links of the removed node',
    edit('core/membership/admission.ts', '.map(({ name }) => name)', '.flatMap(() => [])'),
  ),
  mutant(
    'change-not-resumed',
    'a new leader continues the changes of its predecessor',
    edit(
      'actors/membership/leader.ts',
      'this.#startRound())\n    this.#timer.start(0)',
      'this.#startRound())',
    ),
  ),
]
