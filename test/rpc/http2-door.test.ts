/** node:http2 behind the door port. */

import assert from 'node:assert/strict'
import { it } from 'node:test'
import { connect } from '../../src/client/connect.ts'
import { doorContract } from '../contracts/door.ts'
import { Http2Door } from '../support/node-http2/http2-door.ts'
import { runDoor } from '../support/running-door.ts'

doorContract('node:http2', (options, open) => new Http2Door(options, open))

it('the whole client port runs over it', async () => {
  const door = await runDoor({ Door: Http2Door })
  const client = connect({ endpoints: [door.endpoint] })
  await client.kv.put('k', 'v')
  assert.equal((await client.kv.get('k')).kvs.length, 1)
  client.close()
  await door.close()
})
