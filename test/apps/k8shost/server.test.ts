/** The parts of the server that need no cluster: its config, certificates and webhooks. */

import assert from 'node:assert/strict'
import { X509Certificate } from 'node:crypto'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { connect as connectTcp, type Socket } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { connect } from 'plasma-cluster/client'
import { requestApi } from '../../../apps/k8shost/api-client.ts'
import { loadServerConfig } from '../../../apps/k8shost/server/config.ts'
import { createPki, needsRenewal, renewPki } from '../../../apps/k8shost/server/pki.ts'
import { MAX_UNAUTHENTICATED, serveWebhooks } from '../../../apps/k8shost/server/webhooks.ts'
import { NOOP_LOG } from '../../../src/base/ports.ts'

const pki = await createPki('id', ['a.example'])

test('an invalid config says how to fix it', (t) => {
  const directory = mkdtempSync(join(tmpdir(), 'k8s-'))
  t.after(() => rmSync(directory, { recursive: true }))
  const cases = {
    'host: 0.0.0.0': /also set advertise/,
    'ports: { first: 9000, last: 8000 }': /the first port must not be above the last port/,
    'limits: { total: 101 }': /from 1 to 100/,
    [`data: ${'d'.repeat(80)}`]: /too long for the Unix sockets/,
    'programs: { kube-apiserver: ./absent }': /not an executable file; install .*conda-forge/,
  }
  for (const [line, message] of Object.entries(cases)) {
    const file = join(directory, 'k8shost.yaml')
    writeFileSync(file, `cluster: { endpoints: ["127.0.0.1:2379"] }\n${line}\n`)
    assert.throws(() => loadServerConfig(file), { message })
  }
})

test('leaves are renewed before they expire, and for a new address, with the same CA', async () => {
  const inDays = (days: number): number => Date.now() + days * 86_400_000
  assert.equal(needsRenewal(pki, pki.hosts, inDays(270)), false)
  assert.equal(needsRenewal(pki, pki.hosts, inDays(280)), true)
  assert.equal(needsRenewal(pki, ['b.example'], Date.now()), true)
  const { ca, serviceAccountKey, leaves } = await renewPki(pki, ['b.example'])
  assert.deepEqual([ca, serviceAccountKey], [pki.ca, pki.serviceAccountKey])
  const serving = new X509Certificate(leaves.serving.cert)
  assert.ok(
    serving.checkHost('b.example') && serving.verify(new X509Certificate(ca.cert).publicKey),
  )
})

test('the webhooks need their token, bound the body, and fail closed', async (t) => {
  let principal = 'user/system:admin'
  let isDown = false
  let warnings = 0
  const client = connect({ endpoints: ['127.0.0.1:1'] })
  t.after(() => client.close())
  const identity = { scope: 'k8s:*', method: 'token', expiresMs: 0n, issuer: '' }
  const allowed = { allowed: true, reason: '', matchedBinding: '', matchedRole: '', revision: 1n }
  client.tokens.whoAmI = async () => ({ ...identity, principal })
  client.iam.authorize = async () => (isDown ? assert.fail('down') : allowed)
  const webhooks = await serveWebhooks(client, 'a/b/c', pki.leaves.serving, {
    ...NOOP_LOG,
    warn: () => void warnings++,
  })
  t.after(() => webhooks.close())
  const post = async (kind: string, spec: object, token = webhooks.token) => {
    const options = { ca: pki.ca.cert, headers: { authorization: `Bearer ${token}` } }
    const { status, text } = await requestApi(webhooks.url, options, {
      apiVersion: 'v1',
      kind,
      spec,
    })
    return status === 200 ? JSON.parse(text).status : status
  }
  const dial = () =>
    connectTcp(Number(new URL(webhooks.url).port), '127.0.0.1').on('error', () => {})
  const oldest = dial().resume()
  const displaced = new Promise((resolve) => oldest.on('close', resolve))
  const silent: Socket[] = []
  while (silent.length < MAX_UNAUTHENTICATED) {
    const socket = dial()
    silent.push(socket)
    await new Promise((resolve) => socket.on('connect', resolve))
  }
  await displaced
  for (const socket of silent) socket.destroy()
  assert.equal(await post('TokenReview', { token: 'plasma_t' }, 'f'.repeat(64)), 401)
  assert.equal(await post('TokenReview', { token: 't'.repeat(70_000) }), 400)
  assert.deepEqual(await post('TokenReview', { token: 'plasma_t' }), {
    authenticated: true,
    user: { username: 'plasma:user/system:admin', extra: { 'plasma/scope': ['k8s:*'] } },
  })
  assert.deepEqual(await post('TokenReview', { token: 'plasma_a\nb' }), { authenticated: false })
  // IAM would accept anything here, so these are not sent to it.
  const jwt = (header: object) =>
    `${Buffer.from(JSON.stringify(header)).toString('base64url')}.e30.c2ln`
  for (const token of [jwt({ alg: 'RS256', kid: 'k' }), 'abcdef.0123456789abcdef', 'bnVsbA']) {
    assert.deepEqual(await post('TokenReview', { token }), { authenticated: false })
  }
  assert.equal((await post('TokenReview', { token: jwt({ typ: 'at+jwt' }) })).authenticated, true)
  assert.deepEqual(await post('SubjectAccessReview', { user: 'user/ada' }), { allowed: false })
  assert.equal((await post('SubjectAccessReview', { user: 'plasma:group/admins' })).denied, true)
  isDown = true
  t.mock.method(performance, 'now', () => 0)
  assert.equal(await post('SubjectAccessReview', { user: 'plasma:user/ada' }), 503)
  assert.equal(await post('TokenReview', { token: 'plasma_t' }), 503)
  assert.equal(warnings, 1)
  // As with `access: open`.
  principal = ''
  assert.deepEqual(await post('TokenReview', { token: 'plasma_t' }), { authenticated: false })
})
