/** A namespace turned from eventual to strong and back while clients at every node use it: nothing they were told is undone. */

import assert from 'node:assert/strict'
import { after, before, it } from 'node:test'
import { checkTurning } from '../../sim/checkers/flare/turning.ts'
import type { ModeName } from '../../src/client/flaredb/index.ts'
import { until } from '../support/cluster.ts'
import { FlareCluster } from '../support/flare-cluster.ts'
import { TurningClients } from '../support/turning-clients.ts'

const NAME = 'turning'
const CALLS = 300

let cluster: FlareCluster
let clients: TurningClients | undefined
before(async () => {
  cluster = await FlareCluster.start({ regionMiB: 64 })
  await cluster.db.admin.createNamespace(NAME, 'eventual')
})
after(async () => {
  await clients?.stop().catch(() => {})
  await cluster?.stop()
})

async function turn(mode: ModeName): Promise<void> {
  await cluster.db.admin.setMode(NAME, mode)
  let doing = ''
  await until(
    90_000,
    () => `it is not ${mode}: ${doing}`,
    async () => {
      const [info] = await cluster.db.admin.namespaces(NAME)
      doing = info?.doing ?? 'gone'
      return doing === '' && info?.mode === mode
    },
  )
}

it('eventual, strong, eventual, strong, under load', { timeout: 240_000 }, async (t) => {
  clients = new TurningClients(NAME, cluster.nodes.endpoints, 40)
  await clients.more('eventual', CALLS)
  await turn('strong')
  await clients.more('strong', CALLS)
  await turn('eventual')
  await clients.more('eventual', CALLS)
  // A node dies under the change: it is waited for.
  await cluster.nodes.kill(2)
  const turned = turn('strong')
  await cluster.nodes.startNode(2)
  await turned
  await clients.more('strong', CALLS)
  await clients.stop()
  const { calls } = clients
  const fates = Map.groupBy(calls, (call) => (call.type === 'write' ? call.fate : 'read'))
  t.diagnostic([...fates].map(([fate, { length }]) => `${length} ${fate}`).join(', '))
  assert.deepEqual(checkTurning(calls), [])
})
