/** Derives later rosters directly, without the rules of membership changes. */

import { must } from '../../src/base/assert.ts'
import { nodeName } from '../../src/base/ids.ts'
import {
  memberIdOf,
  memberNamed,
  type Role,
  type Roster,
  withMember,
  withoutMember,
} from '../../src/core/membership/roster.ts'

export const afterJoin = (
  roster: Roster,
  name: string,
  key: string,
  role: Role = 'voter',
): Roster =>
  withMember(roster, {
    id: memberIdOf(0, roster.version),
    name: nodeName(name),
    key,
    incarnation: '',
    role,
    state: 'active',
    peerUrls: [],
    replaces: undefined,
  })

export const afterRemoval = (roster: Roster, name: string): Roster =>
  withoutMember(roster, must(memberNamed(roster, name), name))

export const afterRejoin = (roster: Roster, name: string, key: string): Roster =>
  withMember(roster, { ...must(memberNamed(roster, name), name), key })
