import assert from 'node:assert/strict'
import { subscribe, unsubscribe } from 'node:diagnostics_channel'
import { once } from 'node:events'
import { mkdtempSync, rmSync } from 'node:fs'
import {
  type ClientHttp2Stream,
  connect,
  performServerHandshake,
  type ServerHttp2Stream,
} from 'node:http2'
import { type AddressInfo, createConnection, createServer, type Socket } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { buffer } from 'node:stream/consumers'
import { type TestContext, test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { serveEtcdProxy } from '../../../apps/k8shost/server/etcd-proxy.ts'

const ignore = (): void => {}

async function proxyTo(
  t: TestContext,
  onSocket: (socket: Socket) => void,
  pingIntervalMs = 60_000,
  host = '127.0.0.1',
) {
  const directory = mkdtempSync(join(tmpdir(), 'proxy-'))
  const server = createServer((socket) => {
    t.after(() => socket.destroy())
    onSocket(socket.on('error', ignore))
  })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  const endpoint = `${host}:${(server.address() as AddressInfo).port}`
  const path = join(directory, 's')
  const token = () => 'key'
  const proxy = await serveEtcdProxy({ path, endpoint, tls: undefined, token, pingIntervalMs })
  t.after(() => {
    proxy.close()
    server.close()
    rmSync(directory, { recursive: true })
  })
  const open = () =>
    connect('http://localhost', { createConnection: () => createConnection(path) }).on(
      'error',
      ignore,
    )
  return { server, path, open }
}

const serving =
  (onStream: (stream: ServerHttp2Stream, authorization?: string) => void) => (socket: Socket) =>
    void performServerHandshake(socket)
      .on('error', ignore)
      .on('stream', (stream, headers) =>
        onStream(stream.on('error', ignore), headers.authorization),
      )

const POST = { ':method': 'POST', ':path': '/a/b', authorization: 'Bearer other' }

test('it replaces the credential, and forwards bodies and trailers', async (t) => {
  const echo = serving((stream, authorization) => {
    stream.respond({}, { waitForTrailers: true })
    stream.on('wantTrailers', () => stream.sendTrailers({ 'grpc-status': '0', authorization }))
    stream.pipe(stream)
  })
  const body = Buffer.alloc(5_000_000, 'abc')
  const call = (await proxyTo(t, echo)).open().request(POST).end(body)
  const [[trailers], received] = await Promise.all([once(call, 'trailers'), buffer(call)])
  assert.ok(received.equals(body))
  assert.deepEqual([trailers['grpc-status'], trailers.authorization], ['0', 'Bearer key'])
})

test('a client that does not read stops the endpoint, and its cancellation ends the stream', async (t) => {
  const opened = Promise.withResolvers<ServerHttp2Stream>()
  const call = (await proxyTo(t, serving(opened.resolve))).open().request(POST).on('error', ignore)
  const stream = await opened.promise
  let sentBytes = 0
  const send = (error?: Error | null): void => {
    sentBytes += 65_536
    if (!error && !stream.closed) stream.write(Buffer.alloc(65_536), send)
  }
  stream.respond()
  send()
  for (let before = 0; before !== sentBytes; await sleep(200)) {
    before = sentBytes
    assert.ok(sentBytes < 4_000_000)
  }
  call.destroy()
  await new Promise((resolve) => stream.once('close', resolve))
})

test('a stream that breaks ends with UNAVAILABLE', async (t) => {
  const { open } = await proxyTo(
    t,
    serving((stream) => stream.destroy(new Error('broken'))),
  )
  const [headers] = await once(open().request(POST).end(), 'response')
  assert.equal(headers['grpc-status'], '14')
})

test('the connections end when the one to the endpoint has used its last stream ID', async (t) => {
  const { open } = await proxyTo(
    t,
    serving((stream) => stream.respond({}, { endStream: true })),
  )
  const client = open()
  const useLastId = (message: unknown): void => {
    const { session } = (message as { stream: ClientHttp2Stream }).stream
    // Undocumented, but the alternative is a billion requests.
    if (session !== client) Reflect.get(session ?? {}, 'setNextStreamID').call(session, 2 ** 31 - 1)
  }
  subscribe('http2.client.stream.created', useLastId)
  await once(client.request(POST).end(), 'response')
  unsubscribe('http2.client.stream.created', useLastId)
  await once(client.request(POST).end(), 'response')
  client.request(POST).on('error', ignore).end().resume()
  await new Promise((resolve) => client.once('close', resolve))
  assert.equal((await once(open().request(POST).end(), 'response'))[0]['grpc-status'], undefined)
})

test('an endpoint that refuses connections, is silent or is invalid gets no handshake', async (t) => {
  const refusing = await proxyTo(t, ignore)
  refusing.server.close()
  for (const { path } of [
    refusing,
    await proxyTo(t, ignore, 50),
    await proxyTo(t, ignore, 50, 'a b'),
  ]) {
    assert.equal((await buffer(createConnection(path))).length, 0)
  }
})

test('the connections end when the endpoint stops answering pings', async (t) => {
  const EMPTY_SETTINGS = Uint8Array.of(0, 0, 0, 4, 0, 0, 0, 0, 0)
  const session = (await proxyTo(t, (socket) => socket.write(EMPTY_SETTINGS), 200)).open()
  session.request(POST).on('error', ignore).resume()
  await new Promise((resolve) => session.once('close', resolve))
})
