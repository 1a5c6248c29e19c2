/**
 * `plasma cert renew` signs only what the signing CA has issued, whatever else the certificate's
 * folder contains. The other commands likewise check the `ca.crt` that they find.
 */

import assert from 'node:assert/strict'
import { X509Certificate } from 'node:crypto'
import {
  appendFileSync,
  copyFileSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  readFileSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { type TestContext, test } from 'node:test'
import { Command } from 'commander'
import { defineCommand } from '../../src/cli/cert/command.ts'
import { Authority, newCertificates } from '../../src/cli/init/certificates.ts'
import { writeNewFiles } from '../../src/cli/init/write-files.ts'
import { certificateId } from '../../src/rpc/certificate-chain.ts'

async function runCert(...args: readonly string[]): Promise<void> {
  const cert = new Command()
  defineCommand(cert)
  await cert.parseAsync(args, { from: 'user' })
}

/**
 * Creates a cluster's certificates in `certs`, and a copy of those that a holder may have in
 * `returned`.
 */
async function setUp(t: TestContext) {
  const root = mkdtempSync(join(tmpdir(), 'plasma-renew-'))
  t.after(() => rmSync(root, { recursive: true }))
  const [certs, returned] = [join(root, 'certs'), join(root, 'returned')]
  const caKey = join(certs, 'ca.key')
  const nodes = [{ name: 'n1', hosts: ['10.0.0.1'], directory: certs }]
  writeNewFiles(await newCertificates(certs, { nodes, cluster: 'prod', caKey }))
  mkdirSync(returned)
  for (const name of ['ca.crt', 'node_ca.crt', 'node_ca.key', 'n1.crt', 'client.crt'])
    copyFileSync(join(certs, name), join(returned, name))
  const log = t.mock.method(console, 'log', () => {})
  const renew = async (name: string): Promise<string> => {
    await runCert('renew', join(returned, name), '--ca-key', caKey)
    return log.mock.calls.at(-1)?.arguments[0]
  }
  return { certs, returned, renew }
}

test('renew names the principal or the hosts of each certificate', async (t) => {
  const { renew } = await setUp(t)
  assert.match(await renew('client.crt'), /client\.crt for service-account\/client until/)
  // The root CA has issued the node's first certificate, and the node CA its second.
  for (let i = 0; i < 2; i++)
    assert.match(await renew('n1.crt'), /n1\.crt for .*10\.0\.0\.1.* until/)
})

for (const [holder, names] of [
  ['a client', { hosts: [], uri: 'spiffe://prod/user/root' }],
  ['a node', { hosts: ['bank.example'] }],
] as const) {
  test(`renew refuses a forged certificate of ${holder}, even if the folder has the forger's CA`, async (t) => {
    const { returned, renew } = await setUp(t)
    const forger = await Authority.create('prod CA', 10)
    const { cert } = await forger.issue({ name: 'forged', days: 10, ...names })
    writeFileSync(join(returned, 'forged.crt'), cert)
    for (const name of ['ca.crt', 'node_ca.crt'])
      appendFileSync(join(returned, name), forger.issued.cert)
    await assert.rejects(renew('forged.crt'), /was not issued by the CA/)
    assert.equal(readFileSync(join(returned, 'forged.crt'), 'utf8'), cert)
  })
}

test('a certificate does not outlast its CA, and an expired CA issues none', async (t) => {
  const { returned, renew } = await setUp(t)
  t.mock.method(console, 'error', () => {})
  const caEndMs = new X509Certificate(readFileSync(join(returned, 'ca.crt'))).validToDate.getTime()
  t.mock.timers.enable({ apis: ['Date'], now: caEndMs - 10 * 86_400_000 })
  for (const name of ['client.crt', 'n1.crt'])
    assert.ok(Date.parse((await renew(name)).split(' ').at(-1) ?? '') <= caEndMs)
  t.mock.timers.setTime(caEndMs + 86_400_000)
  for (const name of ['client.crt', 'n1.crt'])
    await assert.rejects(renew(name), /cannot issue a valid certificate.*replace that CA/)
})

test("a client's certificate is not written beside a ca.crt that lacks a new CA", async (t) => {
  const { certs, returned } = await setUp(t)
  const issue = (name: string) =>
    runCert('client', `user/${name}`, '--dir', certs, '--out', returned)
  await issue('ada')
  appendFileSync(join(certs, 'ca.crt'), (await Authority.create('new CA', 10)).issued.cert)
  await assert.rejects(issue('bob'), /returned.ca\.crt lacks a CA of/)
  assert.ok(!existsSync(join(returned, 'bob.key')))
})

test('distrust can be repeated, but refuses an unknown ID while there are two CAs', async (t) => {
  const { certs } = await setUp(t)
  const notice = t.mock.method(console, 'error', () => {})
  const bundle = join(certs, 'ca.crt')
  const before = readFileSync(bundle, 'utf8')
  const { cert } = (await Authority.create('old CA', 10)).issued
  appendFileSync(bundle, cert)
  const distrust = (id: string) => runCert('ca', 'distrust', id, '--dir', certs)
  await assert.rejects(distrust('0123456789abcdef'), /has no CA with the ID/)
  for (let i = 0; i < 2; i++) await distrust(certificateId(new X509Certificate(cert)))
  assert.equal(readFileSync(bundle, 'utf8'), before)
  assert.match(notice.mock.calls.at(-1)?.arguments[0], /has no CA with the ID/)
})

test('renew replaces the draft that a killed command has left, without writing through it', async (t) => {
  const { returned, renew } = await setUp(t)
  const [draft, target] = [join(returned, 'n1.crt.draft'), join(returned, 'target')]
  writeFileSync(target, 'untouched')
  symlinkSync(target, draft)
  await renew('n1.crt')
  assert.equal(existsSync(draft), false)
  assert.equal(readFileSync(target, 'utf8'), 'untouched')
})
