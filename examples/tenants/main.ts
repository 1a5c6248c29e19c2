/**
 * Sets up two tenants and shows which requests are allowed and denied. Start examples/guarded, set
 * PLASMA_TOKEN to an administrator's API key, and run `npm run example examples/tenants/main.ts`.
 */

import { styleText } from 'node:util'
import { Person } from './person.ts'
import { Table } from './table.ts'

const { PLASMA_TOKEN } = process.env
if (PLASMA_TOKEN === undefined) {
  console.error("set PLASMA_TOKEN to an administrator's API key; see examples/guarded")
  process.exit(1)
}

// The ids of deleted users cannot be reused, so each run creates new tenants.
const run = Date.now().toString(36)
const [acme, rival] = [`acme-${run}`, `rival-${run}`]
const shop = `${acme}/shop`
const inAcme = { org: acme }
const inShop = { org: acme, project: 'shop' }

const root = new Person('root', PLASMA_TOKEN)
const table = new Table()

table.begin('set-up')
await table.may(root, 'creates the orgs acme and rival, and the project acme/shop', () =>
  root.client.iam.create(
    { of: 'org', record: { id: acme, title: 'Acme' } },
    { of: 'org', record: { id: rival, title: 'Rival' } },
    { of: 'project', record: { id: shop, title: 'Shop', resources: [`key/${shop}/*`] } },
  ),
)
const [olga, ada, bob, sam, eve] = [
  await root.hires('olga', acme),
  await root.hires('ada', acme),
  await root.hires('bob', acme),
  await root.hires('sam', acme),
  await root.hires('eve', rival),
]
await table.may(root, 'makes olga admin of acme, and eve of rival', async () => {
  await root.gives(olga, 'OrgAdmin', inAcme)
  await root.gives(eve, 'OrgAdmin', { org: rival })
})
await table.may(olga, 'makes ada admin of shop, and bob a member', async () => {
  await olga.gives(ada, 'ProjectAdmin', inShop)
  await olga.gives(bob, 'ProjectMember', inShop)
})

const startMachine = (who: Person) => who.mayDo('compute:vm:start', shop)
const makeBucket = (who: Person) => who.mayDo('storage:bucket:create', shop)
const readKey = ({ client }: Person) => client.kv.get(`${shop}/teapots`)
const writeKey = ({ client }: Person) => client.kv.put(`${shop}/teapots`, '7')

table.begin('cross-tenant denial')
await table.mayNot(eve, 'reads a key of shop', readKey)
await table.mayNot(eve, 'reads the project shop', () => eve.client.iam.record('project', shop))
await table.mayNot(eve, 'makes herself admin of acme', () => eve.gives(eve, 'OrgAdmin', inAcme))

table.begin('project roles')
await table.may(bob, 'writes a key of shop', writeKey)
await table.mayNot(bob, 'makes sam a member', () => bob.gives(sam, 'ProjectMember', inShop))
await table.may(ada, 'overwrites that key', writeKey)

table.begin('inheritance')
for (const who of [root, olga, ada]) {
  await table.may(who, 'starts a VM in shop, with a direct or inherited role', startMachine)
}
await table.mayNot(sam, 'starts a VM in shop', startMachine)

table.begin('custom role')
await table.may(olga, 'creates a custom storage role and grants it to sam', async () => {
  const id = `${acme}/storage-operator`
  const permissions = [{ actions: ['storage:bucket:*'], resources: ['*'] }]
  await olga.client.iam.create({ of: 'role', record: { id, title: '', permissions } })
  await olga.gives(sam, id, inAcme)
})
await table.may(sam, 'creates a bucket in shop', makeBucket)
await table.mayNot(sam, 'reads a key of shop', readKey)

table.begin('combined bindings')
await table.may(olga, 'also makes sam a viewer of shop', () =>
  olga.gives(sam, 'ProjectViewer', inShop),
)
await table.may(sam, 'creates a bucket in shop', makeBucket)
await table.may(sam, 'reads a key of shop', readKey)
await table.mayNot(sam, 'writes a key of shop', writeKey)

for (const { client } of [root, olga, ada, bob, sam, eve]) client.close()
const isRight = table.surprises === 0
const verdict = isRight ? 'All decisions were as expected' : 'Some decisions were not as expected'
console.log(styleText(isRight ? 'green' : 'red', `\n${verdict}`))
process.exitCode = isRight ? 0 : 1
