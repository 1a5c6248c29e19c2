/** Both ends of an encrypted stream over loopback, for as long as a test lasts. */

import { randomBytes } from 'node:crypto'
import type { TestContext } from 'node:test'
import DHT from 'hyperdht'
import { openEndpoint } from '../../src/net/swarm/endpoint.ts'
import type { SecretStream } from '../../src/net/swarm/stack.ts'

export async function streamPair(t: TestContext): Promise<[SecretStream, SecretStream]> {
  const here = await openEndpoint('127.0.0.1', 0, async () => [])
  const there = await openEndpoint('127.0.0.1', 0, async () => [here.address])
  t.after(() => Promise.all([here, there].map(({ dht }) => dht.destroy({ force: true }))))
  const keys = DHT.keyPair(randomBytes(32))
  const server = there.dht.createServer()
  const called = new Promise<SecretStream>((resolve) => server.on('connection', resolve))
  await server.listen(keys)
  const writer = here.dht.connect(keys.publicKey, { relayAddresses: [there.address] })
  return [writer, await called]
}
