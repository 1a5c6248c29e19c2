/**
 * Generates merges in which one store has the source, but no peer of the target. Independent faults
 * almost never lead there, because five things must happen in order:
 *
 * 1. The store is down while a split creates the target, and the parent region compacts its log.
 * 2. The parent's snapshot is slow, so the store's outdated peer of the parent still occupies the
 *    target's range.
 * 3. The merge commits, and one replica of the target is slow to apply it.
 * 4. That replica becomes the target's leader.
 * 5. The snapshot arrives. The store may now destroy the source, and the leader asks it to create a
 *    peer from before the merge.
 *
 * The nodes and the times are random, so the seeds also try these events in other orders.
 */

import { must } from '../../src/base/assert.ts'
import {
  type Fault,
  nodeNames,
  PERSIST_POINTS,
  type Schedule,
  type Step,
} from '../engine/faults/schedule.ts'
import type { SimMark } from '../engine/marks.ts'
import type { RandomStream } from '../engine/world/random.ts'

const SECOND = 1_000_000
const TRIES = 30

const step = (atUs: number, fault: Fault, forUs = 0): Step => ({ atUs, forUs, fault })
const after = (mark: SimMark, occurrence: number, rest: Step): Step => ({
  ...rest,
  on: { mark, occurrence },
})

/** Replaces the timeline of a merge schedule. The namespace must have its data by `beginUs`. */
export function withLateTarget(
  schedule: Schedule,
  random: RandomStream,
  beginUs: number,
): Schedule {
  const flare = {
    ...must(schedule.cluster.flare, 'it runs FlareDB'),
    splitBytes: 2 ** 20,
    deadMs: 1_800_000,
    merge: false,
  }
  const cluster = {
    ...schedule.cluster,
    flare,
    joiningNodes: 0,
    compactEntries: 10,
    keepEntries: 0,
  }
  const lagging = random.pick(nodeNames(cluster))
  const others = nodeNames(cluster).filter((name) => name !== lagging)
  const seconds = (low: number, high: number) => random.between(low * SECOND, high * SECOND)
  const slowReads = (node: string | string[], low: number, high: number): Fault => ({
    kind: 'slow-reads',
    node,
    ppm: 1_000_000,
    byUs: [low * SECOND, high * SECOND],
  })
  const downUs = beginUs + 2 * SECOND
  const upUs = downUs + seconds(6, 9)
  const timeline = [
    step(beginUs, { kind: 'region', action: 'split', tries: TRIES }),
    step(downUs, { kind: 'crash', node: lagging, point: 'now', restartUs: upUs - downUs }),
    step(downUs, { kind: 'region', action: 'split', position: 'last', tries: TRIES }),
    // The source may need a snapshot too, which must arrive first.
    step(upUs, slowReads(others, 0.5, 8), 0.7 * SECOND),
    step(upUs + 1.5 * SECOND, { kind: 'region', action: 'merge', position: 'first', tries: TRIES }),
    after('region.loading-merge-source', 2, step(0, slowReads('trigger', 8, 12), SECOND / 20)),
    after(
      'driver.merged',
      1,
      step(0, { kind: 'region', action: 'transfer', position: 'first', tries: TRIES }),
    ),
    crashDuringInstall(random),
  ]
  const { until: _, ...workload } = schedule.workload
  return {
    ...schedule,
    cluster,
    timeline,
    workload: { ...workload, durationUs: upUs + 14 * SECOND },
  }
}

/**
 * The new peer of the target is empty, so it installs its snapshot in place. After a crash, it must
 * repeat that installation from wherever it has stopped.
 */
function crashDuringInstall(random: RandomStream): Step {
  const point = random.pick(PERSIST_POINTS)
  const crash: Fault = { kind: 'crash', node: 'trigger', point, restartUs: SECOND / 5 }
  return after('region.installed-in-place', 1, step(random.between(0, 10_000), crash))
}
