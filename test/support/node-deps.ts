/** The dependencies of actor definitions that a test inspects but does not run. */

import assert from 'node:assert/strict'
import type { NodeActorDeps } from '../../src/actors/options.ts'

const notRun = (): never => assert.fail('these actors are not run')

export const UNUSED_DEPS: NodeActorDeps = {
  disk: notRun,
  roster: notRun,
  confirmedRoster: notRun,
  saveRoster: notRun,
  versions: notRun,
  raiseDiskVersion: notRun,
}
