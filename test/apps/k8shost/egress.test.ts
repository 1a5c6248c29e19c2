import assert from 'node:assert/strict'
import { once } from 'node:events'
import { mkdtempSync, rmSync } from 'node:fs'
import { type AddressInfo, connect, createServer } from 'node:net'
import { networkInterfaces, tmpdir } from 'node:os'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import { test } from 'node:test'
import { isWorkerAddress, serveEgress } from '../../../apps/k8shost/server/egress.ts'

const EVERYWHERE = ['0.0.0.0/0', '::/0']

test('only the listed networks are reachable, and never this machine', () => {
  assert.ok(isWorkerAddress(['198.51.100.0/24'], '198.51.100.7'))
  assert.ok(isWorkerAddress(['2001:db8::/32'], '2001:db8::7'))
  assert.ok(!isWorkerAddress(['198.51.100.0/24'], '198.51.101.7'))
  const own = Object.values(networkInterfaces()).flatMap((all = []) => all.map((a) => a.address))
  const local = ['127.0.0.2', '0.0.0.0', '::', '::1', '::ffff:7f00:1', '169.254.169.254', 'fe80::1']
  for (const address of [...own, ...local])
    assert.ok(!isWorkerAddress(EVERYWHERE, address), address)
})

test('the proxy reaches the webhooks, and no other local port under any name', async (t) => {
  const directory = mkdtempSync(join(tmpdir(), 'egress-'))
  const path = join(directory, 'proxy')
  const server = createServer((socket) => socket.end('hello'))
  await once(server.listen(0, '127.0.0.1'), 'listening')
  const { port } = server.address() as AddressInfo
  const webhooks = `127.0.0.1:${port}`
  const proxy = await serveEgress({ path, workerNetworks: EVERYWHERE, webhooks })
  t.after(() => {
    proxy.close()
    server.close()
    rmSync(directory, { recursive: true })
  })
  const responseTo = (target: string): Promise<string> => {
    const socket = connect(path)
    socket.write(`CONNECT ${target} HTTP/1.1\r\nHost: proxy\r\n\r\n`)
    return text(socket)
  }
  assert.equal(await responseTo(webhooks), 'HTTP/1.1 200 OK\r\n\r\nhello')
  const names = ['localhost', '0.0.0.0', '2130706433', '127.1', '[::ffff:127.0.0.1]']
  for (const target of [...names.map((name) => `${name}:${port}`), '127.0.0.1:1', 'a:99999']) {
    assert.match(await responseTo(target), /^HTTP\/1.1 403/, target)
  }
})
