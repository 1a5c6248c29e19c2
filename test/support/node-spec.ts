/** Builds the `NodeSpec` of a minimal config with overrides, without starting a node. */

import type { Roster } from '../../src/core/membership/roster.ts'
import { type ConfigInput, configSchema } from '../../src/node/config/schema.ts'
import { buildNodeSpec, type NodeSpec } from '../../src/node/spec.ts'

export const testConfig = (overrides: Partial<ConfigInput>) =>
  configSchema.parse({
    cluster: { name: 'test', secret: 'a secret of this test', nodes: ['n1'] },
    node: 'n1',
    data: '/nowhere',
    client: { port: 0 },
    access: 'open',
    http: { port: 0 },
    links: { host: '127.0.0.1', port: 0 },
    ...overrides,
  })

export function testSpec(overrides: Partial<ConfigInput>, roster?: Roster): NodeSpec {
  const config = testConfig(overrides)
  return buildNodeSpec({
    config,
    identity: {
      diskVersion: 8,
      node: 'n1',
      publicKey: '',
      incarnation: 'first',
      rejoined: false,
      ...(roster && { cluster: { name: 'test', members: ['n1'], settings: [], roster } }),
    },
    keySeed: '',
    clientAddress: '127.0.0.1',
    maxConnections: { client: 1000, http: 100, users: 0 },
    clusterId: new BigUint64Array(1),
    clientPort: 1,
    httpPort: 2,
    clientUrls: {},
    tls: undefined,
    version: '0',
  })
}
