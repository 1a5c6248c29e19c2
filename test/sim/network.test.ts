/** Tests the simulated network, without faults, against the links contract. */

import { Network } from '../../sim/engine/world/network.ts'
import { Randomness } from '../../sim/engine/world/random.ts'
import { Scheduler } from '../../sim/engine/world/scheduler.ts'
import type { NodeName } from '../../src/base/ids.ts'
import { type LinkEnd, type LinksUnderTest, linksContract } from '../contracts/links.ts'
import { LinkRecorder } from '../net/link-recorder.ts'

const NO_FAULTS = { dropPpm: 0, reorderPpm: 0, latencyUs: [50, 200] } as const
const HOUR_US = 3_600_000_000

linksContract('simulated', async (): Promise<LinksUnderTest> => {
  const randomness = new Randomness(1)
  const scheduler = new Scheduler(randomness.stream('kernel', 'ties'))
  const names = ['n1', 'n2'] as NodeName[]
  const network = new Network(scheduler, randomness, names)
  Object.assign(network.conditions, NO_FAULTS)
  const [a, b] = names.map((name) => attach(network, name)) as [LinkEnd, LinkEnd]
  const time = setInterval(() => {
    for (let i = 0; i < 1000 && scheduler.step(HOUR_US); i++);
  }, 1)
  return {
    a,
    b,
    block: (from, to) => network.block(from.name, to.name, true),
    unblock: (from, to) => network.block(from.name, to.name, false),
    close: async () => clearInterval(time),
  }
})

function attach(network: Network, name: NodeName): LinkEnd {
  const recorder = new LinkRecorder()
  const hex = name.replace('n', 'a')
  const identity = {
    name,
    publicKey: hex.padEnd(64, '0'),
    incarnation: hex.padEnd(32, '0'),
    shards: 2,
    userThreads: 0,
    clientUrl: 'http://127.0.0.1:2379',
  }
  const links = network.attach(name, {
    identity,
    events: recorder,
    greeting: () => new Uint8Array(),
    admits: () => true,
    run: (_kind, task) => task(),
  })
  return { name, links, recorder }
}
