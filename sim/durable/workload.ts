/** The clients of the `actors` suite. They use only the public API of the simulator. */

import { ActorError } from '../../src/client/actors/error.ts'
import type { SimulatedRandom, WorkloadContext } from '../user/types.ts'
import { type Action, FAILS } from './ledger.ts'

/** Some keys are prefixes of others, so that the rows of different actors are adjacent. */
export const KEYS = ['a', 'a/', 'a/b', 'aa', 'b', 'c', 'm', 'm0', 'y', 'z']
const TIMER_IDS = ['x', 'y', 'z', 'x', 'y', 'z', FAILS]
const TIMER_DELAYS_MS = [0, 5, 100, 700, 3000]
const MAX_RETRIES = 4

function generateAction(id: string, random: SimulatedRandom, hotKey: string): Action {
  const key = (): string => (random() < 0.5 ? hotKey : random.pick(KEYS))
  const route = (): string[] => [
    ...Array.from({ length: random.between(1, 2) }, key),
    ...(random() < 0.1 ? [FAILS] : []),
  ]
  const afterMs = random.pick(TIMER_DELAYS_MS)
  return {
    id,
    routes: Array.from({ length: random.pick([0, 0, 1, 1, 3]) }, route),
    ...(random() < 0.25 && { setTimer: { id: random.pick(TIMER_IDS), afterMs } }),
    ...(random() < 0.08 && { cancelTimer: random.pick(TIMER_IDS) }),
    ...(random() < 0.1 && { failure: random.pick(['throw', 'invalid-state'] as const) }),
  }
}

/** The first `readers` clients only make queries. A write would block a deposed host, and hide its answers. */
export async function workload(context: WorkloadContext<unknown>, readers: number): Promise<void> {
  const { cluster, client, random, running } = context
  const hotKey = random.pick(KEYS)
  let calls = 0
  const request = (key: string): Promise<unknown> => {
    if (client < readers) return cluster.call('ledger', key, 'read')
    const choice = random()
    if (choice < 0.1) return cluster.inspect('ledger', key)
    if (choice < 0.15) return cluster.call('ledger', key, 'length')
    if (choice < 0.4) return cluster.call('ledger', key, 'read')
    const action = generateAction(`${client}-${calls++}`, random, hotKey)
    return cluster.call('ledger', key, 'perform', action)
  }
  const finish = async (result: Promise<unknown>, retries: number): Promise<void> => {
    try {
      await result
    } catch (error) {
      // The checkers judge the errors, from the history.
      if (!(error instanceof ActorError)) throw error
      if (error.callId !== undefined && retries > 0) await finish(error.retry(), retries - 1)
    }
  }
  while (running()) {
    const key = random.pick(KEYS)
    const batch = Array.from({ length: random.pick([1, 1, 1, 3]) }, () => request(key))
    await Promise.all(batch.map((result) => finish(result, random.below(MAX_RETRIES))))
  }
}
