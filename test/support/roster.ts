/** A roster that never changes, for tests of its readers. */

import type { NodeName } from '../../src/base/ids.ts'
import { initialRoster, type Roster } from '../../src/core/membership/roster.ts'

export function fixedRoster(voters: readonly NodeName[]): () => Roster {
  const members = voters.map((name) => ({ name, key: Buffer.from(name).toString('hex') }))
  const roster = initialRoster('00000000000000c1', members)
  return () => roster
}
