/** IAM over HTTP, as curl sees it: records below their kinds, ETags, pages, questions, and errors that name the field. */

import assert from 'node:assert/strict'
import { once } from 'node:events'
import { createServer } from 'node:http'
import { type AddressInfo, connect } from 'node:net'
import { after, before, describe, it } from 'node:test'
import { setImmediate, setTimeout } from 'node:timers/promises'
import { auditLines } from '../../../src/api/iam/rest/audit-lines.ts'
import { restPages } from '../../../src/api/iam/rest/pages.ts'
import { ROUTES } from '../../../src/api/iam/rest/routes.ts'
import { NOOP_LOG } from '../../../src/base/ports/log.ts'
import { Code, Status } from '../../../src/rpc/grpc/status.ts'
import { serve } from '../../../src/rpc/http/page.ts'
import { type GuardedDoor, runGuarded } from '../../support/guarded-door.ts'
import { account, binding, user } from '../../support/policy-requests.ts'
import { RPCS } from '../../support/rpcs.ts'

/** What has no route below `/v1/iam`, and why. */
const WITHOUT_ROUTE: Readonly<Record<string, string>> = {
  'iam.v1.IamToken/IssueToken': 'POST /oauth/token',
  'iam.v1.IamToken/RevokeToken': 'POST /oauth/revoke',
  'iam.v1.IamAuthz/WatchPolicy': 'a stream; every list tells the revision',
}

interface Heard {
  readonly status: number
  readonly etag: string | null
  // biome-ignore lint/suspicious/noExplicitAny: the answer is what is looked at
  readonly body: any
}

it('an export whose right ends in the middle breaks off, and is not taken for whole', async (context) => {
  const page = (number: string, next: string) => ({
    node: 'n1',
    records: [{ number }],
    damaged: [],
    next,
  })
  const later = [page('2', '3'), new Status(Code.PERMISSION_DENIED, 'no more')]
  const asked: string[] = []
  const pages = {
    '/lines': async () => ({
      status: 200,
      type: 'application/x-ndjson',
      body: auditLines(page('1', '2'), async (from) => {
        asked.push(from)
        return later.shift() as Status
      }),
    }),
  }
  const server = createServer(serve(pages, NOOP_LOG))
  await once(server.listen(0, '127.0.0.1'), 'listening')
  context.after(() => {
    server.closeAllConnections()
    server.close()
  })
  const { port } = server.address() as AddressInfo
  const answer = await fetch(`http://127.0.0.1:${port}/lines`)
  let heard = ''
  await assert.rejects(async () => {
    for await (const piece of answer.body ?? []) heard += Buffer.from(piece).toString()
  })
  assert.equal(heard, '{"node":"n1","number":"1"}\n{"node":"n1","number":"2"}\n')
  assert.deepEqual(asked, ['2', '3'])
})

it('an export that nobody reads any more ends, though nothing in it fits', async (context) => {
  const nothing = { node: 'n1', records: [], damaged: [], next: '2' }
  let reads = 0
  const pages = {
    '/lines': async () => ({
      status: 200,
      type: 'application/x-ndjson',
      body: auditLines(nothing, async () => {
        reads++
        await setImmediate()
        return reads < 1_000 ? nothing : { ...nothing, next: '0' }
      }),
    }),
  }
  const server = createServer(serve(pages, NOOP_LOG))
  await once(server.listen(0, '127.0.0.1'), 'listening')
  context.after(() => {
    server.closeAllConnections()
    server.close()
  })
  const { port } = server.address() as AddressInfo
  const socket = connect(port, '127.0.0.1')
  const [served] = await Promise.all([
    once(server, 'request'),
    once(socket, 'connect').then(() => socket.write('GET /lines HTTP/1.1\r\nhost: x\r\n\r\n')),
  ])
  while (reads < 10) await setImmediate()
  socket.destroy()
  const [, response] = served
  if (!response.closed) await once(response, 'close')
  for (let i = 0; i < 10; i++) await setImmediate()
  const then = reads
  for (let i = 0; i < 100; i++) await setImmediate()
  assert.equal(reads, then)
})

describe('IAM over HTTP', { timeout: 120_000 }, () => {
  const server = createServer()
  let door: GuardedDoor
  let base: string

  before(async () => {
    door = await runGuarded(
      ...['root', 'bob'].map(account),
      binding('root', user('root'), 'SystemAdmin'),
    )
    const { gate, services } = door
    server.on('request', serve(restPages({ gate, services, maxRequestBytes: 10_000 }), NOOP_LOG))
    await once(server.listen(0, '127.0.0.1'), 'listening')
    base = `http://127.0.0.1:${(server.address() as AddressInfo).port}/v1/iam`
  })
  after(async () => {
    server.closeAllConnections()
    server.close()
    await door.close()
  })

  async function ask(
    asked: string,
    body?: unknown,
    headers: Record<string, string> = {},
    who = 'root',
  ): Promise<Heard> {
    const [method = '', path = ''] = asked.split(' ')
    const proof = who === '' ? {} : { authorization: `Bearer ${who}` }
    const answer = await fetch(`${base}/${path}`, {
      method,
      headers: { 'content-type': 'application/json', ...proof, ...headers },
      ...(body !== undefined && { body: typeof body === 'string' ? body : JSON.stringify(body) }),
    })
    return { status: answer.status, etag: answer.headers.get('etag'), body: await answer.json() }
  }

  it('makes, shows, changes and deletes a record; who saw an older one changes nothing', async () => {
    const made = await ask('POST orgs', { org: { id: 'acme', title: 'Acme' } })
    assert.deepEqual([made.status, made.body.org], [201, { id: 'acme', title: 'Acme' }])
    assert.equal(made.etag, `"${made.body.revision}"`)
    const seen = await ask('GET orgs/acme')
    assert.deepEqual(seen, { ...made, status: 200 })

    const ifMatch = { 'if-match': seen.etag ?? '' }
    const changed = await ask('PUT orgs/acme', { org: { title: 'Acme Inc.' } }, ifMatch)
    assert.deepEqual([changed.status, changed.body.org.title], [200, 'Acme Inc.'])
    for (const late of [
      await ask('PUT orgs/acme', { org: { title: 'Acme Ltd.' } }, ifMatch),
      await ask('PUT orgs/acme', seen.body),
      await ask('DELETE orgs/acme', undefined, ifMatch),
    ]) {
      assert.deepEqual([late.status, late.body.error.reason], [412, 'conflict'])
      assert.equal(late.body.error.field, 'revision')
    }
    assert.equal((await ask('DELETE orgs/acme', undefined, { 'if-match': '*' })).status, 200)
    assert.equal((await ask('GET orgs/acme')).status, 404)
  })

  it('names records that live in others by their path, and lists them page by page', async () => {
    await ask('POST orgs', { org: { id: 'shops' } })
    for (const id of ['shops/a', 'shops/b', 'shops/c']) {
      assert.equal((await ask('POST projects', { project: { id } })).status, 201)
    }
    assert.equal((await ask('GET projects/shops/b')).body.project.id, 'shops/b')
    const ids: string[] = []
    for (let token = ''; ; ) {
      const { body } = await ask(`GET projects?within=shops&pageSize=2&pageToken=${token}`)
      ids.push(...body.records.map(({ project }: { project: { id: string } }) => project.id))
      token = encodeURIComponent(body.nextPageToken)
      if (token === '') break
    }
    assert.deepEqual(ids, ['shops/a', 'shops/b', 'shops/c'])
  })

  it('answers questions, and changes many records at once', async () => {
    const question = {
      principal: { kind: 'USER', id: 'bob' },
      action: 'compute:vm:start',
      resource: { kind: 'vm', id: 'web-1' },
      consistency: { full: true },
    }
    assert.equal((await ask('POST authorize', question)).body.allowed, false)
    const role = { id: 'starter', permissions: [{ actions: ['compute:vm:start'] }] }
    const principal = question.principal
    const operations = [
      { create: { role } },
      { create: { binding: { id: 'bob', principal, role: 'starter' } } },
    ]
    assert.equal((await ask('POST changes', { operations })).body.records.length, 2)
    const { body } = await ask('POST authorize', question)
    assert.deepEqual([body.allowed, body.matchedRole], [true, 'starter'])
  })

  it('says what is wrong, and where', async () => {
    const wrong: readonly (readonly [number, string | undefined, string, unknown?])[] = [
      [400, 'Org.title', 'POST orgs', { org: { id: 'x', title: 5 } }],
      [400, 'Org.tilte', 'POST orgs', { org: { id: 'x', tilte: 'X' } }],
      [400, 'org', 'POST orgs', { id: 'x' }],
      [400, 'org.id', 'PUT orgs/x', { org: { id: 'y' } }],
      [400, 'id', 'POST orgs', { org: { id: 'No Name' } }],
      [400, 'body', 'POST orgs', '{'],
      [400, 'body', 'POST orgs', 'x'.repeat(20_000)],
      [400, 'page_size', 'GET orgs?pageSize=5000'],
      [400, 'id', 'PUT issuers/x', { id: 'y' }],
      [400, 'audience', 'PUT issuers/x', { issuer: 'https://x' }],
      [400, 'outcome', 'GET audit?outcome=good'],
      [400, 'AuditFilter.who', 'GET audit?who=ada'],
      [400, 'ListAuditRequest.newest_first', 'GET audit?newestFirst=maybe'],
      [400, 'AuditFilter.limit', 'GET audit/export?limit=5'],
      [404, undefined, 'GET nothing'],
      [405, undefined, 'PUT orgs', {}],
    ]
    for (const [status, field, asked, body] of wrong) {
      const heard = await ask(asked, body)
      assert.deepEqual([heard.status, heard.body.error.field], [status, field], asked)
      assert.ok(heard.body.error.message.length > 5)
    }
    const form = await ask('POST orgs', '{}', { 'content-type': 'text/plain' })
    assert.deepEqual([form.status, form.body.error.field], [400, 'Content-Type'])
  })

  it('gives and takes API keys, believes outside issuers, and tells the caller who he is', async () => {
    assert.equal((await ask('GET whoami')).body.principal, 'user/root')
    const made = await ask('POST credentials', { principal: 'user/bob', label: 'ci' })
    assert.match(made.body.secret, /^\S{20,}$/)
    const { credentials } = (await ask('GET credentials?principal=user/bob')).body
    assert.deepEqual([credentials.length, credentials[0].id], [1, made.body.id])
    const path = `credentials/${made.body.id}?principal=user/bob`
    assert.equal((await ask(`DELETE ${path}`)).status, 200)
    assert.equal((await ask(`DELETE ${path}`)).status, 404)
    assert.equal((await ask('POST revoke-all', { principal: 'user/bob' })).status, 200)

    const corp = { issuer: 'https://login.corp', audience: 'plasma' }
    assert.equal((await ask('PUT issuers/corp', corp)).status, 200)
    const [issuer] = (await ask('GET issuers')).body.issuers
    assert.deepEqual([issuer.id, issuer.issuer, issuer.subjectClaim], ['corp', corp.issuer, 'sub'])
    assert.equal((await ask('DELETE issuers/corp')).status, 200)
    assert.deepEqual((await ask('GET issuers')).body.issuers, [])
  })

  it('tells who did what: filtered, page by page, and all of it as lines', async () => {
    for (let i = 0; i < 3; i++) await ask(`GET orgs/audited-${i}`, undefined, {}, 'bob')
    const told = async (path: string) => (await ask(`GET audit?${path}`)).body
    const filter = 'outcome=denied&action=iam:org:get&principal=user/bob'
    // Refusals wait a second for equal ones.
    while ((await told(filter)).records.length < 3) await setTimeout(100)
    const first = await told(`${filter}&limit=1&newestFirst=true`)
    assert.deepEqual(
      first.records.map(({ resource }: { resource: string }) => resource),
      ['org/audited-2'],
    )
    const second = await told(`${filter}&limit=1&newestFirst=true&from=${first.next}`)
    assert.equal(second.records[0].resource, 'org/audited-1')
    const exported = await fetch(`${base}/audit/export?${filter}`, {
      headers: { authorization: 'Bearer root' },
    })
    assert.equal(exported.headers.get('content-type'), 'application/x-ndjson')
    const lines = (await exported.text()).trimEnd().split('\n')
    assert.deepEqual(
      lines.map((line) => [JSON.parse(line).node, JSON.parse(line).resource]),
      [0, 1, 2].map((i) => ['n1', `org/audited-${i}`]),
    )
    const { records } = await told('node=admin&action=iam:token:revoke-all')
    assert.deepEqual([records.length, records[0].resource], [1, 'user/bob'])
    assert.equal((await ask('GET audit/chains')).status, 200)
    assert.equal((await ask('GET audit/export', undefined, {}, 'bob')).status, 403)
  })

  it('tells what a change of the policy gave, also when that is long gone', async () => {
    const given = { principal: { kind: 'USER', id: 'bob' }, role: 'OrgMember', effect: 'ALLOW' }
    const made = await ask('POST bindings?reason=a+new+hand', { binding: given })
    const { id } = made.body.binding
    assert.equal((await ask(`DELETE bindings/${id}`)).status, 200)
    const { records } = (await ask('GET audit?node=admin&newestFirst=true&limit=2')).body
    const [gone, there] = records
    const name = `binding/${id}`
    assert.deepEqual([gone.resource, gone.details], [name, { [`iam/${name}`]: 'deleted' }])
    assert.deepEqual([there.resource, there.reason], [name, 'a new hand'])
    const { principal, role } = JSON.parse(there.details[`iam/${name}`])
    assert.deepEqual([principal, role], [{ kind: 'user', id: 'bob' }, 'OrgMember'])
  })

  it('offers whatever gRPC does, but for what is elsewhere', () => {
    const offered = new Set(ROUTES.map(({ calls }) => calls))
    const missing = RPCS.filter((rpc) => rpc.startsWith('iam.') && !offered.has(rpc))
    assert.deepEqual(missing.sort(), Object.keys(WITHOUT_ROUTE).sort())
  })

  it('asks who it is, and lets nobody do what he may not', async () => {
    assert.equal((await ask('GET orgs', undefined, {}, '')).status, 401)
    const denied = await ask('POST orgs', { org: { id: 'bobs' } }, {}, 'bob')
    assert.deepEqual([denied.status, denied.body.error.reason], [403, 'denied'])
    assert.match(denied.body.error.message, /user\/bob may not iam:org:create on org\/bobs/)
  })
})
