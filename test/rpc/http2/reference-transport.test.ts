/** The reference transport on node:http2 meets the transport contract. */

import assert from 'node:assert/strict'
import { it } from 'node:test'
import { connect } from '../../../src/client/connect.ts'
import { http2ServerContract } from '../../contracts/http2-server.ts'
import { startServer } from '../../support/client-server.ts'
import { NodeHttp2Transport } from '../../support/node-http2/transport.ts'

http2ServerContract('node:http2', (options, open) => new NodeHttp2Transport(options, open))

it('the client server works over the reference transport', async () => {
  const server = await startServer({ Transport: NodeHttp2Transport })
  const client = connect({ endpoints: [server.endpoint] })
  await client.kv.put('k', 'v')
  assert.equal((await client.kv.get('k')).kvs.length, 1)
  client.close()
  await server.close()
})
