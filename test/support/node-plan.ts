/** The plan of a node that never starts, from what its config says besides the least. */

import { type ConfigInput, configSchema } from '../../src/node/config/schema.ts'
import { type NodePlan, planNode } from '../../src/node/plan.ts'

export function planOf(more: Partial<ConfigInput>): NodePlan {
  const config = configSchema.parse({
    cluster: { name: 'test', secret: 'a secret of this test', nodes: ['n1'] },
    node: 'n1',
    data: '/nowhere',
    client: { port: 0 },
    access: 'open',
    http: { port: 0 },
    links: { host: '127.0.0.1', port: 0 },
    ...more,
  })
  return planNode({
    config,
    identity: {
      diskVersion: 8,
      node: 'n1',
      publicKey: '',
      incarnation: 'first',
      rejoined: false,
    },
    keySeed: '',
    clientAddress: '127.0.0.1',
    maxConnections: { client: 1000, http: 100 },
    clusterId: new BigUint64Array(1),
    clientPort: 1,
    httpPort: 2,
    clientUrls: {},
    tls: undefined,
    version: '0',
  })
}
