/**
 * Reads the history of the system group from the disks of stopped nodes. No API shows the earlier revisions of the policy, but the group
 * keeps its last 10,000 revisions, which is enough for a run of several minutes.
 */

import { join } from 'node:path'
import { currentStateKeys } from '../../src/actors/chainfire/state-keys.ts'
import { SYSTEM } from '../../src/actors/chainfire/system/group.ts'
import { pagesIn } from '../../src/node/offline/stopped-node.ts'
import { openLevelStore } from '../../src/storage/level/level-store.ts'
import { KvObserver } from '../engine/checkers/kv-observer.ts'
import type { Timeline } from '../engine/checkers/timeline.ts'

/** A disk does not tell when a revision was committed. */
const UNKNOWN_TIME = Number.POSITIVE_INFINITY

/** Throws if the disks disagree, or if they no longer have the first revisions. */
export async function storedTimeline(dataDirectories: readonly string[]): Promise<Timeline> {
  const observer = new KvObserver(SYSTEM)
  for (const data of dataDirectories) {
    const store = await openLevelStore({ directory: join(data, 'store'), sync: true })
    const versions = currentStateKeys(SYSTEM, (key) => store.get(key)).section('R')
    for await (const rows of pagesIn(store, versions)) {
      const puts = rows.map(([key, value]) => ({ type: 'put', key, value }) as const)
      observer.onDurable(data, puts, UNKNOWN_TIME)
    }
    await store.close()
  }
  const [violation] = observer.violations
  if (violation) throw new Error(violation.message)
  return observer.timeline()
}
