/** Finds the call of `simulate` that a saved schedule belongs to, among all calls in a test file. */

import type { Schedule } from '../engine/faults/schedule.ts'

export const REPLAY_VARIABLE = 'PLASMA_SIM_SCHEDULE'

const MAX_TEST_NAME = 180
const callsByTest = new Map<string, number>()

export interface SimulationCall {
  /** The name of the test and the number of the call, as in `bank > keeps the total #1`. */
  readonly id: string
  /** Whether `schedule` was saved by this call. One that names no call belongs to all. */
  owns(schedule: Schedule): boolean
  /** Skips this call's test, unless it leads to the owner of `schedule`. Returns whether it did. */
  skipUnlessNeededBy(schedule: Schedule): boolean
}

/** Call it once per simulation. Unlike a line number, the id survives a fix or a `console.log`. */
export function identifyCall(): SimulationCall {
  // Node has the function from version 24.19. Without it, or outside a test, only the number counts.
  const context = process.getBuiltinModule('node:test').getTestContext?.()
  const test = (context?.fullName ?? '').replace(/\s+/g, ' ').slice(0, MAX_TEST_NAME).trim()
  const number = (callsByTest.get(test) ?? 0) + 1
  callsByTest.set(test, number)
  const id = `${test} #${number}`.trim()
  return {
    id,
    owns: ({ workload }) => (workload.test ?? id) === id,
    skipUnlessNeededBy({ workload: { test: owner = id } }) {
      if (context === undefined || !('skip' in context)) return false
      if (owner.startsWith(`${test} #`) || owner.startsWith(`${test} >`)) return false
      context.skip(`${REPLAY_VARIABLE} is for "${owner}"`)
      return true
    },
  }
}
