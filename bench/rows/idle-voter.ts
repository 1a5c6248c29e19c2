/** What a voter costs when no client uses its cluster. */

import { setTimeout as sleep } from 'node:timers/promises'
import type { Row } from './row.ts'

/** Lets the nodes finish starting, and collect its garbage. */
const REST_SECONDS = 15
const IDLE_SECONDS = 10

export const IDLE_VOTER_ROW: Row = {
  name: 'idle-voter',
  title: 'One of three voters at rest',
  metric: 'cpu',
  cluster: 'idle-voter',
  async prepare(cluster, scale) {
    await sleep(REST_SECONDS * 1000 * scale)
    return {
      async run() {
        await sleep(IDLE_SECONDS * 1000 * scale)
        // An operation is one second of one voter.
        return { operations: cluster.nodes.length * IDLE_SECONDS * scale }
      },
    }
  },
}
