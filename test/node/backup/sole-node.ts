/** The ledger of a node that always gets the claim. `turns.test.ts` tests the real one. */

import type { ScheduleOptions } from '../../../src/node/backup/schedule.ts'

export const SOLE_NODE: ScheduleOptions['ledger'] = {
  claim: async () => true,
  begin: async () => {},
  isUnchecked: () => false,
  confirm: async () => true,
  release: async () => {},
}
