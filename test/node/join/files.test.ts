/** What a joining node is told, and the config and certificates that it makes of that. */

import assert from 'node:assert/strict'
import { X509Certificate } from 'node:crypto'
import { once } from 'node:events'
import { mkdtempSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs'
import type { AddressInfo } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, it } from 'node:test'
import { connect, createServer, type TLSSocket } from 'node:tls'
import { services } from '../../../services.ts'
import { RECOVERING_STATUS } from '../../../src/actors/chainfire/group/protocol.ts'
import type { MemberReport } from '../../../src/api/membership/cluster-report.ts'
import { groupId, nodeName } from '../../../src/base/ids.ts'
import { Authority, type CertificateWithKey } from '../../../src/cli/init/certificates.ts'
import { initCluster } from '../../../src/cli/init/command.ts'
import { joinedFiles, writeJoinedFiles } from '../../../src/cli/join/files.ts'
import { progressOf } from '../../../src/cli/join/progress.ts'
import { portsOf } from '../../../src/local/ports.ts'
import { loadConfig } from '../../../src/node/config/load.ts'
import type { TlsConfig } from '../../../src/node/config/schema.ts'
import { readIssuer, readTlsFiles } from '../../../src/node/config/tls-files.ts'
import { ticketContacts } from '../../../src/node/join/contacts.ts'
import { sharedBackup } from '../../../src/node/join/shared-backup.ts'
import { sharedConfig } from '../../../src/node/join/shared-config.ts'
import { fixedRoster } from '../../support/roster.ts'
import { format, type PlasmaConfig } from '../../support/services.ts'

const root = mkdtempSync(join(tmpdir(), 'plasma-join-'))
after(() => rmSync(root, { recursive: true }))
await initCluster(services, root, {
  nodes: 'a',
  name: 'demo',
  port: '2379',
  access: 'iam',
  tls: true,
})

const load = (file: string, ...sets: string[]) =>
  loadConfig({ format, file, environment: {}, sets })
const roster = fixedRoster([nodeName('a')])()
const first = load(join(root, 'a.yaml'))
const tlsOf = ({ tls }: PlasmaConfig) => tls as TlsConfig
const issuerOf = (config: PlasmaConfig) => readIssuer(tlsOf(config)) as CertificateWithKey

async function joinFrom(
  member: PlasmaConfig,
  name: string,
  ...sets: string[]
): Promise<PlasmaConfig> {
  const directory = mkdtempSync(join(root, name))
  const welcome = {
    cluster: { name: 'demo', members: ['a'], settings: [], roster },
    config: [...sharedConfig(member), ...sharedBackup(member, true).settings],
    exposed: { client: true, http: false },
    tls: { ca: readTlsFiles(tlsOf(member)).files.ca, issuer: issuerOf(member) },
    dataBytes: 0,
    warnings: [],
  }
  const local = {
    format,
    directory,
    ports: portsOf(2479, 0),
    host: undefined,
    certificate: undefined,
    sets,
  }
  const node = {
    name,
    welcome,
    address: '192.0.2.1:24791',
    addresses: [],
    observedHost: '192.0.2.7',
  }
  writeJoinedFiles(directory, await joinedFiles(local, node))
  return load(join(directory, `${name}.yaml`))
}

/** Whether a server with the cluster's CA accepts this client certificate. */
async function isAccepted(client: CertificateWithKey): Promise<boolean> {
  const { cert, key, ca } = readTlsFiles(tlsOf(first)).files
  const server = createServer({ cert, key, ca, requestCert: true, rejectUnauthorized: false })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  const socket = connect({
    ...client,
    ca,
    host: '127.0.0.1',
    port: (server.address() as AddressInfo).port,
  })
  const [peer] = (await once(server, 'secureConnection')) as [TLSSocket]
  for (const each of [socket, peer]) each.on('error', () => {}).destroy()
  server.close()
  return peer.authorized
}

it("a joiner has the cluster's settings, but not those of one machine", async () => {
  const secrets = JSON.stringify([`with $HOME and \${X}`, '12345678'])
  const sets = [
    `cluster.secret=${secrets}`,
    'raft.tickMs=50',
    'iam.issuer=https://a.example',
    'flare.enabled=false',
  ]
  const member = load(join(root, 'a.yaml'), ...sets, 'flare.labels=[zone=a]', 'log.level=debug')
  const joiner = await joinFrom(member, 'b', 'shards=1')
  assert.deepEqual(joiner.cluster, { ...member.cluster, nodes: [] })
  assert.deepEqual([joiner.raft, joiner.iam, joiner.access], [member.raft, member.iam, 'iam'])
  assert.deepEqual(joiner.flare, { ...member.flare, labels: [] })
  assert.deepEqual([joiner.log.level, joiner.shards], ['info', 1])
  const hosts = [joiner.client, joiner.http, joiner.links].map(({ host }) => host)
  assert.deepEqual(hosts, ['0.0.0.0', '127.0.0.1', '0.0.0.0'])
})

it("a joiner runs the cluster's applications, but not its other actor files", async () => {
  const member = load(join(root, 'a.yaml'), 'actors=[./bank.ts, plasma-cluster/apps/vmc]')
  assert.deepEqual((await joinFrom(member, 'b')).actors, member.actors.slice(1))
})

it('a node that a joiner admits gets a certificate that the first node accepts', async () => {
  const third = await joinFrom(await joinFrom(first, 'b'), 'c', 'client.advertise=c.example')
  const { cert, key } = readTlsFiles(tlsOf(third)).files
  const leaf = new X509Certificate(cert)
  assert.ok(leaf.checkHost('c') && leaf.checkHost('c.example') && leaf.checkIP('192.0.2.7'))
  assert.ok(await isAccepted({ cert, key }))
})

it('a node named ca keeps its certificate apart from the CA', async () => {
  const { files, problems } = readTlsFiles(tlsOf(await joinFrom(first, 'ca')))
  assert.deepEqual(problems, [])
  assert.ok(new X509Certificate(files.cert).checkHost('ca'))
})

it('the node CA cannot name a principal', async () => {
  const issuer = issuerOf(first)
  const authority = await Authority.load(issuer)
  for (const domain of ['demo', 'none.invalid', 'x.none.invalid', 'x@none.invalid:1']) {
    const uri = `spiffe://${domain}/user/root`
    const { cert, key } = await authority.issue({ name: 'root', hosts: [], uri, days: 1 })
    assert.equal(await isAccepted({ cert: cert + issuer.cert, key }), false, uri)
  }
  const [cert = '', key = ''] = ['crt', 'key'].map((type) =>
    readFileSync(join(root, `certs/client.${type}`), 'utf8'),
  )
  assert.ok(await isAccepted({ cert, key }))
})

it('a ticket says what keeps other machines from joining', () => {
  const contacts = (overrides: object, ...given: string[]) =>
    ticketContacts({ secret: '', ...first, name: 'a', tls: first.tls, ...overrides }, roster, given)
  const describe = (overrides: object, ...given: string[]) =>
    JSON.stringify(contacts(overrides, ...given))
  assert.equal(first.links.host, '0.0.0.0')
  assert.match(describe({}, 'a.example'), /"addresses":\["a.example:24791".*"warnings":\[\]/)
  assert.doesNotMatch(describe({}, 'a.example'), /127\.0\.0\.1/)
  assert.match(
    describe({ links: { host: '127.0.0.1', port: 1 } }),
    /127\.0\.0\.1:1.*set links\.host to 0\.0\.0\.0/,
  )
  assert.match(
    describe({ tls: { cert: 'c', key: 'k' } }),
    /cannot issue TLS certificates.*--cert and --key/,
  )
  assert.match(describe({}, '[::2]:1'), /must be an IPv4 address/)
})

it('progress is the received share of a snapshot, and then the applied share of the log', () => {
  const link = {
    name: nodeName('a'),
    connected: true,
    sentBytes: 0,
    receivedBytes: 250,
    droppedFrames: 0,
  }
  const shareAt = (appliedIndex: number) => {
    const memberAt = (name: string, index: number): MemberReport => ({
      name: nodeName(name),
      role: 'voter',
      state: 'active',
      groups: [
        {
          ...RECOVERING_STATUS,
          group: groupId('chainfire'),
          commitIndex: index,
          appliedIndex: index,
        },
      ],
    })
    const members = [memberAt('a', 10), memberAt('b', appliedIndex)]
    return progressOf({ node: 'b', links: [link] }, { members }, 1000).share
  }
  assert.deepEqual([0, 5, 10].map(shareAt), [0.25, 0.5, 0.99])
})

it('a joiner inherits a bucket with its files, but no directory', async () => {
  writeFileSync(join(root, 'secret'), 'of the bucket\n')
  const s3 = ['url=s3://b/p', 'accessKeyId=id', 'secretAccessKeyFile=secret']
  const member = load(join(root, 'a.yaml'), ...s3.map((set) => `backup.s3.${set}`), 'backup.keep=3')
  const { backup } = await joinFrom(member, 'b')
  const file = backup.s3?.secretAccessKeyFile ?? ''
  assert.deepEqual([backup.s3?.url, backup.keep], ['s3://b/p', 3])
  assert.deepEqual([readFileSync(file, 'utf8'), statSync(file).mode & 0o77], ['of the bucket\n', 0])
  assert.doesNotMatch(JSON.stringify(sharedBackup(member, false).settings), /s3|of the bucket/)
  const own = (await joinFrom(member, 'c', 'backup.directory=own')).backup
  assert.deepEqual([own.s3, own.keep], [undefined, 3])
  const local = load(join(root, 'a.yaml'), 'backup.directory=/backups')
  assert.equal((await joinFrom(local, 'd')).backup.directory, undefined)
  assert.match(sharedBackup(local, true).warning ?? '', /takes no backups/)
})
