/** What can be run from a seed alone: Chainfire's group, FlareDB on its own, and its merges in short runs. */

import { generateSchedule } from './engine/faults/generate.ts'
import { generateEventualSchedule } from './flaredb/generate-eventual.ts'
import { generateFeedSchedule } from './flaredb/generate-feed.ts'
import { generateFlareSchedule } from './flaredb/generate.ts'
import { generateIamSchedule } from './iam/generate.ts'
import { generateMergeSchedule } from './flaredb/generate-merge.ts'
import { generateModeSchedule } from './flaredb/generate-mode.ts'
import type { Schedule } from './engine/faults/schedule.ts'

export const SUITES = ['chainfire', 'flare', 'merge', 'eventual', 'mode', 'feed', 'iam'] as const
export type Suite = (typeof SUITES)[number]

const GENERATORS: Readonly<Record<Suite, (seed: number, operations?: number) => Schedule>> = {
  chainfire: generateSchedule,
  flare: generateFlareSchedule,
  merge: generateMergeSchedule,
  eventual: generateEventualSchedule,
  mode: generateModeSchedule,
  feed: generateFeedSchedule,
  iam: generateIamSchedule,
}

export const scheduleOf = (suite: Suite | undefined, seed: number, operations?: number): Schedule =>
  GENERATORS[suite ?? 'chainfire'](seed, operations)
