/** Puts through the JSON gateway, over HTTP/1.1. */

import { Agent, request } from 'node:http'
import { countKeys, keyAt, randomValue } from './data.ts'
import { closedLoop, cycle, expectCount, type Row } from './row.ts'

const NAME = 'json-put'
const CONNECTIONS = 99
const VALUE_BYTES = 256

export const JSON_ROW: Row = {
  name: NAME,
  title: 'Puts of 256 B over JSON, 99 in flight',
  metric: 'rate',
  cluster: 'json',
  inRounds: true,
  async prepare(cluster) {
    const agent = new Agent({ keepAlive: true })
    cluster.closeAfterRow({ close: () => agent.destroy() })
    const clients = cluster.lightClients(1)
    const urls = cluster.endpoints.map((endpoint) => new URL(`http://${endpoint}/v3/kv/put`))
    let keys = 0
    return {
      run: (seconds) =>
        closedLoop(CONNECTIONS, { seconds }, (worker) =>
          put(cycle(urls, worker), agent, keyAt(NAME, keys++)),
        ),
      verify: async () => expectCount('keys', await countKeys(cycle(clients, 0), NAME), keys),
    }
  },
}

function put(url: URL, agent: Agent, key: Buffer): Promise<void> {
  const value = randomValue(VALUE_BYTES)
  return new Promise((resolve, reject) => {
    request(url, { method: 'POST', agent }, (response) => {
      if (response.statusCode !== 200) reject(new Error(`HTTP status ${response.statusCode}`))
      response.on('error', reject).on('end', resolve).resume()
    })
      .on('error', reject)
      .end(`{"key":"${key.toString('base64')}","value":"${value.toString('base64')}"}`)
  })
}
