/** The roster on the main thread and on workers. */

import assert from 'node:assert/strict'
import { it } from 'node:test'
import { nodeName } from '../../../src/base/ids.ts'
import { initialRoster, type Roster } from '../../../src/core/membership/roster.ts'
import { followRoster, shareRoster } from '../../../src/node/cluster/roster-channel.ts'
import { until } from '../../support/cluster.ts'
import { afterJoin } from '../../support/rosters.ts'

it('a roster that one worker saves reaches all threads, and those that start later', async () => {
  const first = initialRoster('0123456789abcdef', [{ name: nodeName('n1'), key: 'key' }])
  const listeners: ((roster: Roster) => void)[] = []
  const owner = {
    roster: first,
    confirmedRoster: first,
    from: '',
    diskVersion: 1,
    raiseDiskVersion(version: number) {
      owner.diskVersion = version
    },
    onRoster: (listener: (roster: Roster) => void) => void listeners.push(listener),
    saveRoster(roster: Roster, from = '') {
      owner.from = from
      owner.roster = roster
      for (const listener of listeners) listener(roster)
    },
  }
  const spec = {
    storeDirectory: 'store',
    version: '',
    roster: { current: undefined, confirmed: undefined, diskVersion: 1 },
  }
  const main = shareRoster(spec, owner)
  const staleSpec = structuredClone(spec)
  const workers = [followRoster(structuredClone(spec)), followRoster(structuredClone(spec))]
  const agree = () =>
    until(
      10_000,
      () => 'a thread has an old roster',
      () =>
        [main, ...workers].every(
          ({ roster, versions }) => roster()?.version === 1 && versions().disk === 2,
        ),
    )
  workers[0]?.saveRoster(afterJoin(first, 'n2', 'other'), nodeName('n3'))
  workers[0]?.raiseDiskVersion(2)
  await agree()
  assert.deepEqual([owner.from, workers[1]?.confirmedRoster()], ['n3', first])
  assert.equal(followRoster(structuredClone(spec)).roster()?.version, 1)
  // On a channel without traffic, only its own question brings this one up to date.
  await new Promise((resolve) => setTimeout(resolve, 50))
  workers.push(followRoster(staleSpec))
  await agree()
})
