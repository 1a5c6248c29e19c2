/** The dependencies of actor definitions that a test inspects but does not run. */

import type { NodeActorDeps } from '../../src/actors/options.ts'
import { unused } from './unused.ts'

export const UNUSED_DEPS: NodeActorDeps = {
  disk: unused,
  roster: unused,
  confirmedRoster: unused,
  saveRoster: unused,
  versions: unused,
  raiseDiskVersion: unused,
}
