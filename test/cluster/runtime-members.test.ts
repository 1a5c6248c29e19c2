/** A program forms and changes a cluster of runtime actors, without the CLI. */

// @covers runtime-actors membership joining examples/shared-list examples/runtime/gossip.ts

import assert from 'node:assert/strict'
import { existsSync, mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { it } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import {
  type RuntimeNode,
  recoverNode,
  restoreNode,
  restoreTables,
  startNode,
} from 'plasma-cluster/runtime'
import { gossip } from '../../examples/runtime/gossip.ts'
import { list } from '../../examples/shared-list/list.ts'
import { until } from '../support/cluster.ts'
import {
  addItem,
  awaitMembers,
  itemsOn,
  LIST,
  PATIENCE_MS,
  RuntimeNodes,
} from '../support/runtime-nodes.ts'

const GOSSIP = join(import.meta.dirname, '../../examples/runtime/gossip.ts')

it('grows by tickets, and tells the program of members and changes', async (t) => {
  const nodes = new RuntimeNodes(t)
  const [a] = await nodes.form('a')
  await addItem(a, 'milk')
  const members = a.watchMembers()[Symbol.asyncIterator]()
  assert.deepEqual((await members.next()).value, [
    { name: 'a', role: 'voter', state: 'active', isConnected: true },
  ])
  const changed = members.next()
  const b = await nodes.start('b', { ticket: await a.invite({ role: 'learner' }) })
  assert.equal((await changed).value?.[1]?.role, 'learner')

  const items = b.watch(list.at('b'), { kind: 'items' })[Symbol.asyncIterator]()
  while ((await items.next()).value?.length !== 1);
  const next = items.next()
  await addItem(a, 'eggs')
  assert.equal((await next).value?.[1]?.text, 'eggs')

  // A learner has no vote, so the only voter goes on without it.
  await awaitMembers(a, 'a,b')
  await b.stop()
  assert.equal((await items.next()).done, true)
  await addItem(a, 'tea')
  const again = await nodes.start('b')
  await awaitMembers(a, 'a,b')
  await a.promoteMember('b')
  const watchOn = async (name: string) => {
    for await (const _ of again.watch(list.at(name), { kind: 'items' }));
  }
  await assert.rejects(watchOn('nobody'), /on nobody, which is not a member.*one of a, b/)
  const ended = assert.rejects(watchOn('a'), /on a, which is not a member/)
  await again.removeMember('a')
  await ended
  await assert.rejects(a.stopped, /removed/)
  assert.deepEqual(await itemsOn(again), ['milk', 'eggs', 'tea'])
})

it('refuses a replaced machine, and lets one with an empty disk return', async (t) => {
  const nodes = new RuntimeNodes(t)
  const [a, b, c] = await nodes.form('a', 'b', 'c')
  await addItem(c, 'milk')
  await c.stop()
  const d = await nodes.start('d', { ticket: await a.invite({ replaces: 'c' }) })
  await awaitMembers(a, 'a,b,d')
  await assert.rejects(
    nodes.start('c').then((old) => old.stopped),
    /removed|replaced/,
  )

  await b.stop()
  rmSync(join(nodes.directory, 'b'), { recursive: true })
  const wiped = await nodes.start('b', { ticket: await a.invite({ replaces: 'b' }) })
  await awaitMembers(wiped, 'a,b,d')
  await awaitMembers(a, 'a,b,d')
  await a.stop()
  assert.deepEqual(await itemsOn(d), ['milk'])
})

it('calls a node that has lost its disk active only once it has its data again', async (t) => {
  const nodes = new RuntimeNodes(t)
  const names = ['a', 'b', 'c']
  const bootstrap: string[] = []
  for (const name of names)
    bootstrap.push(`127.0.0.1:${(await nodes.optionsOf(name)).config.links.port}`)
  const cluster = { name: 'fixed', secret: 'only-for-this-test', nodes: names }
  const start = async (name: string) => {
    const { links } = (await nodes.optionsOf(name)).config
    return nodes.start(name, { config: { cluster, links: { ...links, bootstrap } } })
  }
  const running = await Promise.all(names.map(start))
  await addItem(running[0] as RuntimeNode, 'milk')

  for (const [i, name] of names.entries()) {
    await running[i]?.stop()
    rmSync(join(nodes.directory, name), { recursive: true })
    running[i] = await start(name)
    for await (const members of running[i].watchMembers())
      if (members.every(({ state, isConnected }) => state === 'active' && isConnected)) break
  }
  assert.deepEqual(await itemsOn(running[0] as RuntimeNode), ['milk'])
})

it('does not let a founder that has lost its disk begin a new cluster', async (t) => {
  const nodes = new RuntimeNodes(t)
  const links = { ...(await nodes.optionsOf('a')).config.links, host: '0.0.0.0' }
  const config = { cluster: { name: 'grown', secret: 'only-for-this-test', nodes: ['a'] }, links }
  const founder = await nodes.start('a', { config })
  const addresses = [`127.0.0.1:${links.port}`]
  const ofFriend = { links: { ...(await nodes.optionsOf('b')).config.links, host: '0.0.0.0' } }
  const ticket = await founder.invite({ addresses })
  await awaitMembers(await nodes.start('b', { ticket, config: ofFriend }), 'a,b')
  await founder.stop()
  rmSync(join(nodes.directory, 'a'), { recursive: true })
  // By then the other member calls at its longest interval.
  await sleep(15_000)
  await assert.rejects(nodes.start('a', { config }), /add a member to links\.bootstrap/)
})

it('keeps a founder from beginning a new cluster while the others are down, once its config follows its advice', async (t) => {
  const nodes = new RuntimeNodes(t)
  const links = { ...(await nodes.optionsOf('a')).config.links, host: '0.0.0.0' }
  const cluster = { name: 'grown', secret: 'only-for-this-test', nodes: ['a'] }
  const founder = await nodes.start('a', { config: { cluster, links } })
  const ticket = await founder.invite({ addresses: [`127.0.0.1:${links.port}`] })
  const friend = await nodes.start('b', { ticket })
  await awaitMembers(friend, 'a,b')
  await addItem(founder, 'milk')
  await founder.stop()

  const config = { cluster: { ...cluster, nodes: [] }, links }
  const corrected = await nodes.start('a', { config })
  assert.deepEqual(await itemsOn(corrected), ['milk'])
  await Promise.all([corrected.stop(), friend.stop()])
  rmSync(join(nodes.directory, 'a'), { recursive: true })
  await assert.rejects(nodes.start('a', { config }), /belongs to no cluster/)
})

it('goes on with a watch on another node soon after that node has restarted', async (t) => {
  const nodes = new RuntimeNodes(t)
  const [a, b] = await nodes.form('a', 'b', 'c')
  const results = a.watch(list.at('b'), { kind: 'items' })[Symbol.asyncIterator]()
  await results.next()
  const next = results.next()
  await b.stop()
  await addItem(await nodes.start('b'), 'milk')
  // The request that the restart has lost would time out only after 21 s.
  const first = await Promise.race([next, sleep(12_000, undefined, { ref: false })])
  assert.equal(first?.value.length, 1)
})

it('runs plain actors without a majority, also after a restart', async (t) => {
  const nodes = new RuntimeNodes(t, GOSSIP)
  const [a, b, ...others] = await nodes.form('a', 'b', 'c', 'd')
  await Promise.all([b, ...others].map((node) => node.stop()))
  const again = await nodes.start('b')
  assert.deepEqual(again.nodes, ['a', 'b', 'c', 'd'])
  assert.ok((await a.ask(gossip.at('a'), { kind: 'add', value: 7 })).ok)
  await until(
    PATIENCE_MS,
    () => 'b has not heard of the value',
    async () => (await again.inspect(gossip))?.values.includes(7) === true,
  )
  await assert.rejects(a.invite(), /majority|leader/)
})

it('rotates the secret with one restart at a time', async (t) => {
  const nodes = new RuntimeNodes(t)
  const cluster = { name: 'friends', secret: 'the-old-secret-of-this-test' }
  const running = [await nodes.start('a', { config: { cluster } })]
  for (const name of ['b', 'c'])
    running.push(await nodes.start(name, { ticket: await running[0]?.invite() }))
  const NEW = 'the-new-secret-of-this-test'
  for (const secret of [[cluster.secret, NEW], NEW])
    for (const [i, node] of running.entries()) {
      await awaitMembers(node, 'a,b,c')
      await node.stop()
      const again = await nodes.start(node.name, { config: { cluster: { secret } } })
      running[i] = again
      await addItem(again, node.name)
    }
})

it('refuses wrong tickets and configs, and changes nothing', async (t) => {
  const nodes = new RuntimeNodes(t)
  const [a] = await nodes.form('a')
  const expiring = await a.invite({ lifetimeMs: 1000 })
  const ticket = await a.invite()
  await assert.rejects(nodes.start('b', { ticket: 'nonsense' }), /ticket/)
  await assert.rejects(nodes.start('b', { ticket: ticket.slice(0, -9) }), /ticket/)
  await assert.rejects(nodes.start('b', { ticket, actors: GOSSIP }), /another program/)
  await assert.rejects(nodes.start('b', { ticket, config: { node: 'a' } }), /name/)
  await sleep(2000)
  await assert.rejects(nodes.start('b', { ticket: expiring }), /expired/)
  await assert.rejects(nodes.start('b', { config: { shards: -1 } }), /shards/)
  await assert.rejects(nodes.start('a'), /in use by another node of this process/)
  await assert.rejects(a.removeMember('nobody'), /nobody/)
  await assert.rejects(a.removeMember('a'), /voter/)
  // @ts-expect-error: there is no such level
  await assert.rejects(a.reload({ log: { level: 'loud' } }), /log\.level/)
  assert.deepEqual(a.nodes, ['a'])
  assert.ok(!existsSync(join(nodes.directory, 'b/config.yaml')))

  const [other] = await nodes.form('other')
  await other.stop()
  await assert.rejects(nodes.start('other', { ticket }), /but the ticket is for cluster/)
  await nodes.start('b', { ticket, actors: LIST })
  await assert.rejects(nodes.start('c', { ticket }), /used/)
  await awaitMembers(a, 'a,b')
})

it("refuses a directory with the user's files, and leaves them alone", async (t) => {
  const nodes = new RuntimeNodes(t)
  const fill = (place: string, files: Record<string, string>): string => {
    const data = join(nodes.directory, place)
    mkdirSync(join(data, 'lost+found'), { recursive: true })
    for (const [name, text] of Object.entries(files)) writeFileSync(join(data, name), text)
    return data
  }
  const [a] = await nodes.form('a')
  const ticket = await a.invite()
  const backup = join(nodes.directory, 'list.backup')
  await a.backup(backup)
  for (const [i, name] of ['config.yaml', 'key', 'lock', 'notes.txt'].entries()) {
    const data = fill(`mine${i}`, { [name]: 'app: precious\n' })
    const options = await nodes.optionsOf(`mine${i}`)
    const error = new RegExp(`${name}.*set data to a new or empty directory`)
    await assert.rejects(nodes.start(`mine${i}`), error)
    await assert.rejects(nodes.start(`mine${i}`, { ticket }), error)
    await assert.rejects(restoreNode({ ...options, backup }), error)
    assert.deepEqual(readdirSync(data).sort(), [name, 'lost+found'].sort())
    assert.equal(readFileSync(join(data, name), 'utf8'), 'app: precious\n')
  }

  // This is what a first start leaves if it is killed before it has written FORMAT.
  fill('killed', { lock: `{"pid":${process.pid},"node":"killed"}`, key: '', 'FORMAT.new': '' })
  await nodes.start('killed')
  const { config, actors } = await nodes.optionsOf('own')
  const cluster = { name: 'own', secret: 'only-for-this-test', nodes: ['own'] }
  const text = JSON.stringify({ ...config, cluster, data: '.', runtimeActors: actors })
  const file = join(fill('own', { 'config.yaml': text, '.gitkeep': '' }), 'config.yaml')
  await (await nodes.start('own', { config: file })).stop()
  await assert.rejects(nodes.start('own'), /pass its path as config/)
  assert.equal(readFileSync(file, 'utf8'), text)
})

it('refuses unknown and invalid options, and changes nothing', async (t) => {
  const nodes = new RuntimeNodes(t)
  const [a] = await nodes.form('a')
  const options = await nodes.optionsOf('b')
  const here = list.at('a')
  const query = { kind: 'items' } as const
  const mistakes: [() => unknown, RegExp][] = [
    // @ts-expect-error: the option is misspelt
    [() => startNode({ ...options, tiket: 'x' }), /no option tiket; did you mean ticket/],
    // @ts-expect-error: the config is no object
    [() => startNode({ ...options, config: 7 }), /option config of startNode must be an object/],
    // @ts-expect-error: the backup is missing
    [() => restoreNode(options), /option backup of restoreNode must be/],
    // @ts-expect-error: the option is misspelt
    [() => restoreTables({ ...options, backup: 'x', key: '' }), /no option key/],
    // @ts-expect-error: there is no such option
    [() => recoverNode({ ...options, force: true }), /its options are data, actors, config/],
    // @ts-expect-error: the option is misspelt
    [() => a.invite({ replace: 'a' }), /did you mean replaces/],
    // @ts-expect-error: the options are no object
    [() => a.invite('learner'), /as an object/],
    [() => a.invite({ replaces: '' }), /a member's name/],
    [() => a.invite({ addresses: ['junk'] }), /a list of addresses/],
    [() => a.invite({ replaces: 'a', addresses: ['a b:1'] }), /option addresses/],
    [() => a.invite({ replaces: 'a', lifetimeMs: 1e18 }), /a week/],
    [() => a.invite({ replaces: 'a', role: 'learner' }), /leave out role/],
    // @ts-expect-error: the option is misspelt
    [() => a.ask(here, query, { timeout: 5 }), /did you mean timeoutMs/],
    // @ts-expect-error: a controller is not its signal
    [() => a.watch(here, query, { signal: new AbortController() }), /an AbortSignal/],
    // @ts-expect-error: the signal is not in an object
    [() => a.watchMembers(new AbortController().signal), /as an object/],
    // @ts-expect-error: only startNode takes a path
    [() => a.reload('a.yaml'), /as an object/],
    [() => a.backup(''), /as in node\.backup/],
  ]
  for (const [call, error] of mistakes) await assert.rejects(async () => call(), error)
  assert.ok(!existsSync(options.data))
  const format = readFileSync(join(nodes.directory, 'a/FORMAT'), 'utf8')
  assert.doesNotMatch(format, /"added"/)
  await a.invite({ addresses: ['203.0.113.7', 'example.org', 'nas:24791'] })
})

it('keeps the names and the secret of a data directory', async (t) => {
  const nodes = new RuntimeNodes(t)
  await assert.rejects(nodes.start('a', { config: { node: 'Ada Lovelace' } }), {
    message: /^config: node: must be [^\n]*"Ada Lovelace"$/,
  })
  await assert.rejects(nodes.start('a', { ticket: 'x' }), /; create one on a member$/)
  const cluster = { name: 'friends', secret: 'only-for-this-test' }
  const a = await nodes.start('a', { config: { cluster } })
  await assert.rejects(a.reload({ node: 'b' }), /belongs to the node a/)
  await assert.rejects(a.reload({ cluster: { name: 'foes' } }), /belongs to the cluster friends/)
  await a.reload({ shards: 0 })
  const saved = readFileSync(join(nodes.directory, 'a/config.yaml'), 'utf8')
  assert.match(saved, /name: friends\s+secret: only-for-this-test/)
  await a.stop()
  await assert.rejects(nodes.start('a', { config: { node: 'b' } }), /belongs to the node a/)
})
