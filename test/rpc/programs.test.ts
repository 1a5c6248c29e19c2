/** nghttp, h2load and curl as clients: HTTP/2 that is neither Node's nor ours, with prior knowledge and by ALPN. */

import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { writeFileSync } from 'node:fs'
import { after, before, describe, it } from 'node:test'
import { promisify } from 'node:util'
import { FrameDoor } from '../../src/rpc/h2/frame-door.ts'
import { TestCertificates } from '../support/certificates.ts'
import { unlessInstalled } from '../support/etcd.ts'
import { Http2Door } from '../support/node-http2/http2-door.ts'
import { type RunningDoor, runDoor } from '../support/running-door.ts'

const skip = unlessInstalled('/usr/bin/nghttp', '/usr/bin/h2load', '/usr/bin/curl')
const GRPC = ['-H', 'content-type: application/grpc', '-H', 'te: trailers']
const PUT = '/etcdserverpb.KV/Put'
const RANGE = '/etcdserverpb.KV/Range'

/** A gRPC message: one field of one byte after the other. */
const message = (...fields: readonly (readonly [number, string])[]): Buffer => {
  const body = fields.flatMap(([field, text]) => [(field << 3) | 2, 1, text.charCodeAt(0)])
  return Buffer.from([0, 0, 0, 0, body.length, ...body])
}

for (const [name, Door] of [
  ['frame loop', FrameDoor],
  ['node:http2', Http2Door],
] as const) {
  describe(`programs at the ${name}`, { timeout: 60_000, skip }, () => {
    let certificates: TestCertificates
    let doors: Record<'http' | 'https', RunningDoor>
    let put: string
    let get: string

    before(async () => {
      certificates = await TestCertificates.make()
      const tls = { ...(await certificates.server()), ca: undefined, clientAuth: 'none' } as const
      doors = { http: await runDoor({ Door }), https: await runDoor({ Door, tls }) }
      put = certificates.file('put', message([1, 'k'], [2, 'v']).toString('latin1'))
      get = certificates.file('get', message([1, 'k']).toString('latin1'))
      writeFileSync(`${certificates.directory}/ca`, certificates.ca)
    })
    after(async () => {
      for (const door of Object.values(doors)) await door.close()
      certificates.remove()
    })

    const run = async (program: string, ...args: readonly string[]): Promise<string> =>
      (await promisify(execFile)(program, args, { encoding: 'latin1' })).stdout

    // By ALPN it offers both, and who does that wants a page.
    it('curl with prior knowledge puts over HTTP/2 on the same port', async () => {
      const about = ['-w', '%{http_version} %{http_code}', '-o', '/dev/null']
      const post = ['--http2-prior-knowledge', ...GRPC, '--data-binary', `@${put}`]
      const url = `http://${doors.http.endpoint}${PUT}`
      assert.equal(await run('curl', '-sS', ...about, ...post, url), '2 200')
    })

    for (const scheme of ['http', 'https'] as const) {
      const url = (path: string): string => `${scheme}://${doors[scheme].endpoint}${path}`
      const curl = (...args: readonly string[]): Promise<string> =>
        run('curl', '-sS', '--max-time', '5', '--cacert', `${certificates.directory}/ca`, ...args)

      it(`curl by ${scheme} reads a page over HTTP/1.1`, async () => {
        assert.equal(await curl('-w', '%{http_version}', url('/')), 'a page\n1.1')
      })

      it(`nghttp by ${scheme} reads what was put`, async () => {
        assert.ok((await run('nghttp', ...GRPC, '-d', put, url(PUT))).length > 0)
        const answer = await run('nghttp', ...GRPC, '-d', get, url(RANGE))
        assert.ok(answer.includes('\n\u0001k'), JSON.stringify(answer))
        const story = await run('nghttp', '-nv', ...GRPC, '-d', get, url(RANGE))
        assert.match(story, /grpc-status: 0/)
      })

      it(`h2load by ${scheme} gets an answer to each of many requests`, async () => {
        const load = ['-n', '2000', '-c', '10', '-m', '20', ...GRPC, '-d', get]
        assert.match(await run('h2load', ...load, url(RANGE)), /2000 succeeded, 0 failed/)
      })
    }
  })
}
