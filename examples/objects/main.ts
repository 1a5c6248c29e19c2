/**
 * A miniature Kubernetes on FlareDB: a scheduler watches pods and assigns them to nodes, and
 * optimistic concurrency prevents lost updates. Run `npm start`, then `npm run example
 * examples/objects/main.ts`.
 */

import { styleText } from 'node:util'
import { connect } from 'plasma-cluster/flare'
import { endpoints } from '../endpoints.ts'
import { Conflict, type Event, Objects, type Stored } from './objects.ts'

interface Pod {
  readonly image: string
  readonly node?: string
}

const NODES = ['amsterdam', 'berlin', 'cairo']

const db = connect({ endpoints })
const pods = new Objects<Pod>(db, 'acme/shop/pods/default')
for (const leftover of (await pods.list()).items) await pods.delete(leftover)

heading('Create ten pods; the scheduler watches them and assigns each to a node')
const { resourceVersion } = await pods.list()
const scheduled = schedule(resourceVersion)
for (let i = 0; i < 10; i++) await pods.create(`web-${i}`, { image: 'shop:1' })
await scheduled

heading('List the pods in pages of four, from one snapshot')
for (let token: string | undefined = ''; token !== undefined; ) {
  const page = await pods.list({ limit: 4, token })
  console.log(`  ${page.items.map(({ name, spec }) => `${name} on ${spec.node}`).join(', ')}`)
  token = page.token
}

heading('Ann and Bob both read web-0 and update it; Bob is second')
const read = (await pods.get('web-0')) as Stored<Pod>
const updatedByAnn = await pods.update(read, { ...read.spec, image: 'shop:2' })
console.log(
  `  Ann's update succeeded: ${updatedByAnn.spec.image}, version ${updatedByAnn.resourceVersion}`,
)
try {
  await pods.update(read, { ...read.spec, image: 'shop:1-fixed' })
} catch (error) {
  if (!(error instanceof Conflict)) throw error
  console.log(
    `  ${styleText('yellow', "Bob's update was rejected")}: ${error.message}, not ${read.resourceVersion}`,
  )
}
db.close()

/** Returns when all ten pods are scheduled. */
async function schedule(since: bigint): Promise<void> {
  let placed = 0
  for await (const event of pods.watch(since)) {
    show(event)
    const { object } = event
    if (event.type === 'ADDED') {
      const node = NODES[placed++ % NODES.length] as string
      await pods.update(object, { ...object.spec, node })
    } else if (object.name === 'web-9') return
  }
}

function show({ type, object: { name, spec } }: Event<Pod>): void {
  const sign = type === 'ADDED' ? styleText('green', '+') : styleText('cyan', '~')
  console.log(
    `  ${sign} ${name} ${spec.node === undefined ? 'is pending' : `runs on ${spec.node}`}`,
  )
}

function heading(text: string): void {
  console.log(`\n${styleText('bold', text)}`)
}
