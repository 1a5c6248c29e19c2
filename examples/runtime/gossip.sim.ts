/** Checks that every acknowledged value reaches every node. */

import assert from 'node:assert/strict'
import { defineRuntimeSimulation } from 'plasma-cluster/sim'
import { gossip } from './gossip.ts'

export default defineRuntimeSimulation({
  actors: [gossip],
  operations: 10,
  durationMs: 1000,
  setup: () => ({ acknowledged: new Set<number>() }),
  async workload({ ask, nodes, random, running, shared }) {
    while (running()) {
      const value = random.below(1000)
      const result = await ask(gossip.at(random.pick(nodes)), { kind: 'add', value })
      if (result.ok) shared.acknowledged.add(value)
    }
  },
  eventually: {
    delivered({ states, shared }) {
      for (const [node, { values }] of states(gossip))
        for (const value of shared.acknowledged)
          assert.ok(values.includes(value), `${node} lacks ${value}`)
    },
  },
})
