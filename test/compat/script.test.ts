/**
 * Runs one script of etcdctl commands and raw requests against etcd and each Plasma node. All
 * output must be identical, apart from the known differences.
 */

import assert from 'node:assert/strict'
import { before, describe, it } from 'node:test'
import { TestCluster } from '../support/cluster.ts'
import { ETCD, ETCDCTL, startEtcd, unlessInstalled } from '../support/etcd.ts'
import { DIFFERENCES } from './differences.ts'
import { play, type StepOutput } from './play.ts'
import { SCRIPT } from './script/all.ts'

const MIN_STEPS = 150

describe('the compatibility script', { skip: unlessInstalled(ETCD, ETCDCTL) }, () => {
  let oracle: readonly StepOutput[]
  let ours: readonly (readonly StepOutput[])[]

  // Run concurrently, because much of the script waits for leases to expire.
  before(async () => {
    const nodes = Promise.all([0, 1, 2].map(playToNode))
    ;[oracle, ours] = await Promise.all([playToEtcd(), nodes])
  })

  it('has the minimum number of steps', () => assert.ok(oracle.length >= MIN_STEPS))

  for (const node of [0, 1, 2]) {
    describe(`at node ${node + 1} of three`, () => {
      let outputs: readonly StepOutput[]

      before(() => {
        outputs = ours[node] as readonly StepOutput[]
      })

      it("matches etcd's output", () => {
        assert.equal(outputs.length, oracle.length)
        const wrong = oracle.flatMap((theirs, i) => compare(theirs, outputs[i] as StepOutput))
        assert.equal(wrong.join('\n\n'), '')
      })
      it('has exactly the listed differences', () => {
        for (const { step, ours } of DIFFERENCES) {
          const at = oracle.findIndex((theirs) => theirs.step === step)
          assert.notEqual(at, -1, `no step is called ${step}`)
          assert.equal(withoutRevision((outputs[at] as StepOutput).output), ours)
          assert.notEqual(
            (oracle[at] as StepOutput).output,
            (outputs[at] as StepOutput).output,
            `${step} no longer differs`,
          )
        }
      })
    })
  }
})

async function playToEtcd(): Promise<readonly StepOutput[]> {
  const etcd = await startEtcd()
  try {
    return await play(SCRIPT, etcd.endpoint)
  } finally {
    await etcd.stop()
  }
}

async function playToNode(node: number): Promise<readonly StepOutput[]> {
  const cluster = await TestCluster.start()
  try {
    await cluster.leader()
    return await play(SCRIPT, cluster.node(node).endpoint)
  } finally {
    await cluster.stop()
  }
}

function compare(theirs: StepOutput, ours: StepOutput): string[] {
  if (theirs.output === ours.output) return []
  if (DIFFERENCES.some(({ step }) => step === theirs.step)) return []
  return [`${theirs.section}: ${theirs.step}\netcd: ${theirs.output}\nours: ${ours.output}`]
}

function withoutRevision(output: string): string {
  return output.replace(/"revision":("?)\d+"?/, '"revision":$1REV$1')
}
