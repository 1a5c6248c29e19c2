/**
 * Tests the rule in docs/reference/api.md#reusing-arguments for the clients. Each test changes its
 * arguments as soon as a call has returned, and expects the result for the original arguments.
 */

import assert from 'node:assert/strict'
import { hash, X509Certificate } from 'node:crypto'
import { after, before, describe, it } from 'node:test'
import fc from 'fast-check'
import { KVDefinition } from '../../generated/proto/etcdserverpb/kv.ts'
import { EMPTY } from '../../src/base/bytes.ts'
import * as cli from '../../src/cli/index.ts'
import { SYSTEM_CLOCK } from '../../src/client/clock.ts'
import { connect, type PlasmaClient } from '../../src/client/connect.ts'
import { Endpoints } from '../../src/client/endpoints.ts'
import * as flare from '../../src/client/flaredb/index.ts'
import { Transaction } from '../../src/client/flaredb/transaction.ts'
import { explain, Snapshot } from '../../src/client/iam/index.ts'
import { textOf } from '../../src/client/values.ts'
import { defineDurableActor, query, z } from '../../src/durable/actors/index.ts'
import { WEB_PLATFORM } from '../../src/durable/client/browser/platform.ts'
import { SocketTransport } from '../../src/durable/client/browser/transport.ts'
import { ActorClient } from '../../src/durable/client/client.ts'
import { updatesOf } from '../../src/durable/client/stream-updates.ts'
import type { ActorTransport } from '../../src/durable/client/transport.ts'
import { CHUNK_BYTES } from '../../src/durable/core/deployments.ts'
import { anyRequest, policy } from '../core/iam/policies.ts'
import { type RunningServer, startServer } from '../support/client-server.ts'
import { collect } from '../support/collect.ts'
import { type FlareServer, startFlareServer } from '../support/flare-server.ts'

/** Overwrites every byte and string within a value, except in frozen objects. */
function scramble(value: unknown): void {
  if (value instanceof Uint8Array) value.fill('~'.charCodeAt(0))
  else if (typeof value === 'object' && value !== null) {
    for (const [name, member] of Object.entries(value)) {
      if (typeof member === 'string') Reflect.set(value, name, '~')
      else scramble(member)
    }
  }
}

/** Makes a call, and scrambles its arguments right after it has returned. */
function reusing<Args extends unknown[], Result>(call: (...args: Args) => Result, ...args: Args) {
  const result = call(...args)
  scramble(args)
  return result
}

const bytes = (text: string): Buffer => Buffer.from(text)
const pairsOf = (rows: readonly { key: Uint8Array; value: Uint8Array }[]): string[] =>
  rows.map(({ key, value }) => `${textOf(key)}=${textOf(value)}`)

describe('the Chainfire client', { timeout: 30_000 }, () => {
  let server: RunningServer
  let client: PlasmaClient
  before(async () => {
    server = await startServer()
    client = connect({ endpoints: [server.endpoint] })
  })
  after(async () => {
    client.close()
    await server.close()
  })

  it('takes a Buffer as a prefix, and does not change it', async () => {
    await client.kv.put('a/1', 'v')
    const prefix = bytes('a/')
    assert.deepEqual(pairsOf((await client.kv.get(prefix, { prefix: true })).kvs), ['a/1=v'])
    assert.equal(textOf(prefix), 'a/')
  })

  it('puts what the buffers held at the call', async () => {
    await reusing((key, value) => client.kv.put(key, value), bytes('b'), bytes('v'))
    assert.deepEqual(pairsOf((await client.kv.get('b')).kvs), ['b=v'])
  })

  it('watches the key that was given', async () => {
    const { revision } = await client.kv.put('c', 'v')
    await client.kv.put('~', 'other')
    const batches = reusing((key) => client.watch(key, { startRevision: revision }), bytes('c'))
    for await (const { events } of batches) {
      if (events.length > 0) return assert.deepEqual(pairsOf(events.map(({ kv }) => kv)), ['c=v'])
    }
  })

  // IAM's client passes its caller's objects to `Endpoints` in this way.
  it('encodes a request, and reads its options, before it waits for a connection', async (t) => {
    const endpoints = new Endpoints({
      endpoints: [server.endpoint],
      tls: undefined,
      timeoutMs: 9000,
    })
    t.after(() => endpoints.close())
    const { fullName, methods } = KVDefinition
    const request = { ...methods.put.requestType.decode(EMPTY), key: bytes('d'), value: bytes('v') }
    const credential = { token: 'valid' }
    const writing = endpoints.write(fullName, methods.put, request, { credential })
    scramble(request)
    credential.token = ''
    await writing
    assert.deepEqual(pairsOf((await client.kv.get('d')).kvs), ['d=v'])
  })

  it('logs in as the user that was given to connect', async (t) => {
    const read = t.mock.method(Endpoints.prototype, 'read')
    const user = { name: 'ada', password: 'secret' }
    const other = reusing(connect, { endpoints: [server.endpoint], user })
    t.after(() => other.close())
    await other.kv.get('a').catch(() => {})
    assert.deepEqual(read.mock.calls[1]?.arguments[2], { name: 'ada', password: 'secret' })
  })

  it('uploads the bundle that was given to deploy', async (t) => {
    const chunks: string[] = []
    t.mock.method(
      Endpoints.prototype,
      'write',
      async (...[, , { chunk }]: [0, 0, { chunk: Buffer }]) => {
        if (chunks.push(hash('sha256', chunk)) === 2) throw new Error('enough')
        return { response: { isStored: false } }
      },
    )
    const bundle = { file: 'actors.js', bytes: Buffer.alloc(2 * CHUNK_BYTES) }
    await assert.rejects(
      reusing((given) => client.deployments.deploy(given), bundle),
      /enough/,
    )
    assert.equal(chunks[1], chunks[0])
  })
})

describe('the FlareDB client', { timeout: 30_000 }, () => {
  let server: FlareServer
  let db: flare.FlareClient
  let ns: flare.Namespace
  before(async () => {
    server = await startFlareServer()
    db = flare.connect({ endpoints: [server.endpoint] })
    ns = db.namespace()
    for (const key of ['a1', 'a2', 'b']) await ns.put(key, 'v')
  })
  after(async () => {
    db.close()
    await server.close()
  })

  it('takes a Buffer as a prefix, and does not change it', async () => {
    const prefix = bytes('a')
    assert.deepEqual(pairsOf((await ns.page({ prefix })).rows), ['a1=v', 'a2=v'])
    assert.equal(textOf(prefix), 'a')
  })

  it('puts what was given, even if it must first open a session', async (t) => {
    const fresh = flare.connect({ endpoints: [server.endpoint] })
    t.after(() => fresh.close())
    const options = { endpoint: server.endpoint }
    await reusing((key, value) => fresh.namespace().put(key, value), bytes('c'), bytes('v'))
    assert.deepEqual(pairsOf(await ns.getMany(['c'])), ['c=v'])
    const other = flare.connect({ endpoints: [server.endpoint] })
    t.after(() => other.close())
    await reusing((given) => other.namespace().delete('c', given), options)
  })

  it('reports the version that failed a batch, after the array was emptied', async () => {
    const version = await ns.put('d', 'v')
    const ops: flare.BatchOp[] = [{ op: 'delete', key: 'd', expect: 0n }]
    const writing = ns.batch(ops)
    ops.length = 0
    assert.deepEqual((await writing)[0]?.error, new flare.VersionMismatch(version))
  })

  it('reads all pages of the range that was given', async () => {
    const scan = reusing((range) => ns.scan(range), { prefix: bytes('a'), limit: 1 })
    assert.deepEqual(pairsOf(await collect(scan)), ['a1=v', 'a2=v'])
    const { next } = await reusing((range) => ns.page(range), { prefix: 'a', limit: 1 })
    assert.deepEqual(pairsOf((await ns.page(next)).rows), ['a2=v'])
  })

  it('reads the next page of the range that was given in an eventual namespace', async (t) => {
    const other = await startFlareServer()
    other.cluster.mode = 'eventual'
    const client = flare.connect({ endpoints: [other.endpoint] })
    t.after(() => other.close())
    t.after(() => client.close())
    const cache = client.eventual('default')
    for (const key of ['a1', 'a2']) await cache.put(key, 'v')
    const { next } = await reusing((range) => cache.page(range), { prefix: 'a', limit: 1 })
    assert.deepEqual(pairsOf((await cache.page(next)).rows), ['a2=v'])
  })

  it('watches the range that was given', async () => {
    const watch = reusing((range) => ns.watch(range), { prefix: 'e', since: await db.timestamp() })
    for (const key of ['e', '~']) await ns.put(key, 'v')
    for await (const change of watch) return assert.deepEqual(pairsOf([change]), ['e=v'])
  })

  const begin = async () => new Transaction(await db.timestamp(), () => ns).namespace()

  it('buffers copies of what a transaction writes', async () => {
    const txn = await begin()
    reusing((key, value) => txn.put(key, value), bytes('p'), bytes('v'))
    reusing((key, value) => txn.insert(key, value), bytes('i'), bytes('v'))
    reusing((key) => txn.delete(key), bytes('d'))
    reusing((key) => txn.lock(key), bytes('l'))
    assert.deepEqual(pairsOf(txn.mutations()), ['p=v', 'i=v', 'd=', 'l='])
  })

  it('returns copies of what a transaction has written', async () => {
    const transaction = new Transaction(await db.timestamp(), () => ns)
    const txn = transaction.namespace()
    txn.put('p', 'v')
    scramble([
      transaction.mutations(),
      txn.mutations(),
      await txn.get('p'),
      await txn.getMany(['p']),
      await collect(txn.scan({ prefix: 'p' })),
    ])
    assert.deepEqual(pairsOf(txn.mutations()), ['p=v'])
  })

  it('scans the range that was given in a transaction', async () => {
    const txn = await begin()
    const scan = reusing((range) => txn.scan(range), { prefix: 'a' })
    assert.deepEqual(pairsOf(await collect(scan)), ['a1=v', 'a2=v'])
  })
})

describe('the actor client', () => {
  const cart = defineDurableActor({
    kind: 'cart',
    state: z.object({}),
    handlers: { has: query(z.array(z.string()), () => false) },
  })

  /** Returns a client that refuses every request, and the JSON text of its requests. */
  function refusing() {
    const sent: string[] = []
    const problem = { code: 'denied', text: 'refused' } as const
    const transport: ActorTransport = {
      clock: SYSTEM_CLOCK,
      isClosed: false,
      request: async (_, request) => {
        sent.push(JSON.stringify(request))
        return { ok: false, problem }
      },
      attach(request, onMessage) {
        sent.push(JSON.stringify(request))
        queueMicrotask(() => onMessage({ type: 'error', problem }))
        return { broadcast() {}, close() {} }
      },
    }
    return { client: new ActorClient(transport), sent }
  }

  const iterations: Record<string, (client: ActorClient) => AsyncIterable<unknown>> = {
    list: (client) => reusing((options) => client.list('cart', options), { prefix: 'given' }),
    search: (client) =>
      reusing((options) => client.search('cart', 'owner', options), {
        where: { city: { equals: 'given' } },
      }),
    watch: (client) => reusing((input) => client.watch(cart, 'a').has(input), ['given']),
  }
  for (const [name, begin] of Object.entries(iterations)) {
    it(`sends the arguments that were given to ${name}`, async () => {
      const { client, sent } = refusing()
      await assert.rejects(collect(begin(client)), { code: 'denied' })
      assert.match(sent.join(), /given/)
    })
  }

  it('keeps the options that were given for a handle', async (t) => {
    const { client } = refusing()
    const call = t.mock.method(client, 'call', async () => {})
    const options = () => ({ idempotencyKey: 'given' })
    await reusing((given) => client.actor(cart, 'a', given), options()).has([])
    await reusing((given) => client.workflow('order', 'a', given), options()).status()
    const keys = call.mock.calls.map((each) => each.arguments[4]?.idempotencyKey)
    assert.deepEqual(keys, ['given', 'given'])
  })

  it("repeats no chunk of a stream if the application empties an update's array", async () => {
    async function* pushes() {
      const data = { id: 1, attempt: 1, from: 0, chunks: ['a'], isDone: false }
      // The second push follows a reconnection.
      for (let i = 0; i < 2; i++) yield { type: 'chunks', data: structuredClone(data) } as const
    }
    const taken: unknown[] = []
    for await (const { chunks } of updatesOf(pushes()))
      taken.push(...(chunks as string[]).splice(0))
    assert.deepEqual(taken, ['a'])
  })

  it('connects a web page to the endpoint that was given', async (t) => {
    const openSocket = t.mock.fn<typeof WEB_PLATFORM.openSocket>((_, events) => {
      queueMicrotask(events.onClose)
      return { send() {}, close() {} }
    })
    const open = (endpoints: string[]) =>
      new SocketTransport({ endpoints }, { ...WEB_PLATFORM, openSocket })
    await reusing(open, ['http://given']).request('listKinds', {}, 1000)
    assert.equal(openSocket.mock.calls[0]?.arguments[0], 'ws://given/v1/socket')
  })
})

describe("a snapshot of IAM's policy", () => {
  it('does not change with the policy from which it was made', () => {
    fc.assert(
      fc.property(policy, anyRequest, (records, request) => {
        const snapshot = reusing((given) => new Snapshot(given), structuredClone(records))
        assert.deepEqual(explain(snapshot, request), explain(new Snapshot(records), request))
      }),
    )
  })

  it('does not change with an explanation', () => {
    fc.assert(
      fc.property(policy, anyRequest, (records, request) => {
        const snapshot = new Snapshot(structuredClone(records))
        const expected = structuredClone(explain(snapshot, request))
        scramble(explain(snapshot, request))
        assert.deepEqual(explain(snapshot, request), expected)
      }),
    )
  })
})

describe('the helpers for commands', () => {
  it('certifies the names that were given', async () => {
    const created = await reusing((groups) => cli.Authority.create('ca', 1, groups), ['root'])
    const authority = await reusing(cli.Authority.load, { ...created.issued })
    assert.deepEqual(authority.issued, created.issued)
    const request = { name: 'ada', organizations: ['admins'], hosts: [], days: 1 }
    const { cert } = await reusing((each) => authority.issue(each), request)
    const { subject, issuer } = new X509Certificate(cert)
    assert.deepEqual([subject, issuer], ['O=admins\nCN=ada', 'O=root\nCN=ca'])
  })

  it('reads the flags that were given', async () => {
    const flags = { endpoints: 'n1:2379', token: 'key' }
    assert.partialDeepStrictEqual(await reusing(cli.connectOptionsOf, { ...flags }), {
      endpoints: ['n1:2379'],
      token: 'key',
    })
    assert.deepEqual(await reusing(cli.shareableTlsFiles, { ...flags, cacert: '/ca.crt' }), [
      ['cacert', '/ca.crt'],
    ])
  })

  it('returns no part of its arguments', () => {
    const section = { endpoints: ['n1:2379'] }
    const options = reusing(cli.connectOptionsOfSection, section, 'app.yaml')
    assert.deepEqual(options.endpoints, ['n1:2379'])
    const permissions = [{ actions: ['vm:start'], resources: ['*'] }]
    const records = reusing((each) => cli.serviceAccountRecords('app', each), permissions)
    assert.doesNotMatch(JSON.stringify(records), /~/)
  })
})
