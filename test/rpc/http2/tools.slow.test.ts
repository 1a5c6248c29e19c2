/** Interoperability with nghttp, h2load and curl, with prior knowledge and with ALPN. */

// @covers src/rpc/h2 src/rpc/listener.ts

import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { writeFileSync } from 'node:fs'
import { after, before, describe, it } from 'node:test'
import { promisify } from 'node:util'
import { Http2Transport } from '../../../src/rpc/h2/transport.ts'
import { TestCertificates } from '../../support/certificates.ts'
import { type RunningServer, startServer } from '../../support/client-server.ts'
import { unlessInstalled } from '../../support/etcd.ts'
import { NodeHttp2Transport } from '../../support/node-http2/transport.ts'

const skip = unlessInstalled('/usr/bin/nghttp', '/usr/bin/h2load', '/usr/bin/curl')
const GRPC = ['-H', 'content-type: application/grpc', '-H', 'te: trailers']
const PUT = '/etcdserverpb.KV/Put'
const RANGE = '/etcdserverpb.KV/Range'

/** Builds a gRPC message whose fields are one byte each. */
const message = (...fields: readonly (readonly [number, string])[]): Buffer => {
  const body = fields.flatMap(([field, text]) => [(field << 3) | 2, 1, text.charCodeAt(0)])
  return Buffer.from([0, 0, 0, 0, body.length, ...body])
}

for (const [name, Transport] of [
  ['Http2Transport', Http2Transport],
  ['node:http2', NodeHttp2Transport],
] as const) {
  describe(`HTTP/2 tools against ${name}`, { timeout: 60_000, skip }, () => {
    let certificates: TestCertificates
    let servers: Record<'http' | 'https', RunningServer>
    let put: string
    let get: string

    before(async () => {
      certificates = await TestCertificates.create()
      const tls = { ...(await certificates.server()), ca: undefined, clientAuth: 'none' } as const
      servers = {
        http: await startServer({ Transport }),
        https: await startServer({ Transport, tls }),
      }
      put = certificates.file('put', message([1, 'k'], [2, 'v']).toString('latin1'))
      get = certificates.file('get', message([1, 'k']).toString('latin1'))
      writeFileSync(`${certificates.directory}/ca`, certificates.ca)
    })
    after(async () => {
      for (const server of Object.values(servers)) await server.close()
      certificates.remove()
    })

    const run = async (program: string, ...args: readonly string[]): Promise<string> =>
      (await promisify(execFile)(program, args, { encoding: 'latin1' })).stdout

    // With ALPN curl offers both protocols, and the server would choose HTTP/1.1.
    it('curl with prior knowledge puts over HTTP/2 on the same port', async () => {
      const outputFlags = ['-w', '%{http_version} %{http_code}', '-o', '/dev/null']
      const post = ['--http2-prior-knowledge', ...GRPC, '--data-binary', `@${put}`]
      const url = `http://${servers.http.endpoint}${PUT}`
      assert.equal(await run('curl', '-sS', ...outputFlags, ...post, url), '2 200')
    })

    for (const scheme of ['http', 'https'] as const) {
      const url = (path: string): string => `${scheme}://${servers[scheme].endpoint}${path}`
      const curl = (...args: readonly string[]): Promise<string> =>
        run('curl', '-sS', '--max-time', '5', '--cacert', `${certificates.directory}/ca`, ...args)

      it(`curl over ${scheme} gets an HTTP/1.1 response`, async () => {
        assert.equal(await curl('-w', '%{http_version}', url('/')), 'a page\n1.1')
      })

      it(`nghttp over ${scheme} reads a key that it wrote`, async () => {
        assert.ok((await run('nghttp', ...GRPC, '-d', put, url(PUT))).length > 0)
        const response = await run('nghttp', ...GRPC, '-d', get, url(RANGE))
        assert.ok(response.includes('\n\u0001k'), JSON.stringify(response))
        const trace = await run('nghttp', '-nv', ...GRPC, '-d', get, url(RANGE))
        assert.match(trace, /grpc-status: 0/)
      })

      it(`h2load over ${scheme} gets a response to every request`, async () => {
        const load = ['-n', '2000', '-c', '10', '-m', '20', ...GRPC, '-d', get]
        assert.match(await run('h2load', ...load, url(RANGE)), /2000 succeeded, 0 failed/)
      })
    }
  })
}
