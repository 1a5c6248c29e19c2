/** A port closes and refuses the connections of certificates that it no longer trusts. */

import assert from 'node:assert/strict'
import { X509Certificate } from 'node:crypto'
import { once } from 'node:events'
import { type AddressInfo, createServer } from 'node:net'
import { type TestContext, test } from 'node:test'
import { connect } from 'node:tls'
import {
  Authority,
  type CertificateWithKey,
  issueNodeCertificate,
} from '../../src/cli/init/certificates.ts'
import { certificateId } from '../../src/rpc/certificate-chain.ts'
import { TlsAcceptor } from '../../src/rpc/tls.ts'

const [oldCa, newCa] = [await Authority.create('old', 1), await Authority.create('new', 1)]
const BOTH = oldCa.issued.cert + newCa.issued.cert
const idOf = ({ cert }: CertificateWithKey): string => certificateId(new X509Certificate(cert))
const clientOf = (ca: Authority) => ca.issue({ name: 'client', hosts: [], days: 1 })

/** Starts a server that echoes. */
async function serve(t: TestContext) {
  const own = await newCa.issue({ name: 'server', hosts: ['127.0.0.1'], days: 1 })
  const identity = { ...own, ca: BOTH, clientAuth: 'required' } as const
  const acceptor = new TlsAcceptor({
    identity,
    protocols: [],
    onConnection: (socket) => socket.on('error', () => {}).pipe(socket),
  })
  let onAccepted = (): void => {}
  const server = createServer((socket) => {
    acceptor.accept(socket)
    onAccepted()
  }).listen(0, '127.0.0.1')
  await once(server, 'listening')
  t.after(() => void server.close())
  const { port } = server.address() as AddressInfo
  function open(client: CertificateWithKey, session?: Buffer) {
    const socket = connect({ ...client, ca: BOTH, host: '127.0.0.1', port, session })
    const closed = new Promise<false>((resolve) =>
      socket.on('error', () => {}).on('close', () => resolve(false)),
    )
    const ticket = new Promise<Buffer>((resolve) => socket.once('session', resolve))
    t.after(() => void socket.destroy())
    function isServed(): Promise<boolean> {
      socket.write('?')
      return Promise.race([
        closed,
        new Promise<true>((resolve) => socket.once('data', () => resolve(true))),
      ])
    }
    return { isServed, ticket, isResumed: () => socket.isSessionReused() }
  }
  const duringHandshake = (act: () => void): void => {
    onAccepted = act
  }
  return {
    open,
    acceptor,
    duringHandshake,
    change: (trust: object) => acceptor.renew({ ...identity, ...trust }),
  }
}

test('a revoked certificate is refused on old, new and resumed connections, and after a renewal', async (t) => {
  const { open, change } = await serve(t)
  const [stolen, other] = [await clientOf(newCa), await clientOf(newCa)]
  const [first, bystander] = [open(stolen), open(other)]
  assert.deepEqual([await first.isServed(), await bystander.isServed()], [true, true])
  change({ revoked: [idOf(stolen)] })
  const renewed = { ...stolen, cert: await newCa.renew(stolen.cert, 1, []) }
  for (const connection of [first, open(stolen), open(stolen, await first.ticket), open(renewed)])
    assert.equal(await connection.isServed(), false)
  assert.equal(await bystander.isServed(), true)
})

test("the connections of a CA end with the trust in it, also those of its intermediate's", async (t) => {
  const { open, change, acceptor } = await serve(t)
  const node = await issueNodeCertificate(await oldCa.issueNodeAuthority('node CA', 1), 'n1', [], 1)
  const [direct, chained, bystander] = [
    open(await clientOf(oldCa)),
    open(node),
    open(await clientOf(newCa)),
  ]
  for (const connection of [direct, chained, bystander])
    assert.equal(await connection.isServed(), true)
  assert.deepEqual(acceptor.clients.countByCa(), {
    [idOf(oldCa.issued)]: 1,
    [idOf(newCa.issued)]: 1,
    unknown: 1,
  })
  const resumed = open(node, await chained.ticket)
  assert.deepEqual([await resumed.isServed(), resumed.isResumed()], [true, true])
  change({ ca: newCa.issued.cert })
  for (const connection of [direct, chained, resumed, open(node, await chained.ticket)])
    assert.equal(await connection.isServed(), false)
  assert.equal(await bystander.isServed(), true)
})

test("another node's connection outlasts the old CA if it has a certificate of the new one", async (t) => {
  const { open, change, acceptor } = await serve(t)
  const nodeCa = await newCa.issueNodeAuthority('node CA', 1)
  const peer = open(await issueNodeCertificate(nodeCa, 'n2', [], 1))
  assert.equal(await peer.isServed(), true)
  const own = await issueNodeCertificate(nodeCa, 'n1', [], 1)
  change(own)
  assert.deepEqual(acceptor.clients.countByCa(), { [idOf(newCa.issued)]: 1 })
  change({ ...own, ca: newCa.issued.cert })
  assert.equal(await peer.isServed(), true)
})

test('a handshake that began before its CA was removed is refused, even if it resumes a session', async (t) => {
  const { open, change, duringHandshake } = await serve(t)
  const node = await issueNodeCertificate(await oldCa.issueNodeAuthority('node CA', 1), 'n1', [], 1)
  const first = open(node)
  assert.equal(await first.isServed(), true)
  const ticket = await first.ticket
  duringHandshake(() => change({ ca: newCa.issued.cert }))
  assert.equal(await open(node, ticket).isServed(), false)
})
