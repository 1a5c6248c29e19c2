/** A host that runs the virtual machine `web` while it holds its lock: `npm run example examples/vm-lock/host.ts NAME`. */

import { setTimeout as sleep } from 'node:timers/promises'
import { connect, textOf } from 'plasma/chainfire'
import { endpoints } from '../endpoints.ts'
import { Lock } from './lock.ts'

const VM = 'acme/shop/web'
/** The lease TTL. 30 is typical; this is shorter to keep the example quick. */
const SECONDS = 6

const [, , host = 'host'] = process.argv
const cluster = connect({ endpoints })

say('waits for the lock of web')
const holder = JSON.stringify({ node: host, since: new Date() })
const lock = await Lock.take(cluster, `/plasmavmc/locks/${VM}`, holder, SECONDS)
process.on('SIGTERM', () => lock.release())

const { kvs } = await cluster.kv.get(`/plasmavmc/vms/${VM}`)
/** A heartbeat counter that stands in for the virtual machine's state. */
let beats: number = kvs[0] ? JSON.parse(textOf(kvs[0].value)).beats : 0
say(`has the lock, and starts web after ${beats} beats`)

while (!lock.signal.aborted) {
  const written = await lock.write(
    { op: 'put', key: `/plasmavmc/vms/${VM}`, value: JSON.stringify({ beats: beats + 1 }) },
    {
      op: 'put',
      key: `/plasmavmc/handles/${VM}`,
      value: JSON.stringify({ host, pid: process.pid }),
    },
  )
  if (!written) break
  say(`web beats: ${++beats}`)
  await sleep(500)
}
say('no longer holds the lock, and stops web')
cluster.close()

function say(what: string): void {
  console.log(`${host.padEnd(9)} ${what}`)
}
