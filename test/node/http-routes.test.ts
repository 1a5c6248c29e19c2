/** Every route of the HTTP port is either deliberately public or authorized by the gate. */

import assert from 'node:assert/strict'
import { it } from 'node:test'
import { MetricsRegistry } from '../../src/base/metrics-registry.ts'
import { NOOP_LOG } from '../../src/base/ports.ts'
import {
  type NodeRoutesDeps,
  nodeGateway,
  nodeRoutes,
  startHttpAccessControl,
} from '../../src/node/http-routes.ts'
import { ConnectionSlots } from '../../src/rpc/connection-slots.ts'
import { UNREACHABLE_CALLER } from '../support/client-server.ts'
import { PROTECTED_PAGES, PUBLIC_PAGES } from '../support/http-routes.ts'
import { testSpec } from '../support/node-spec.ts'
import { unused } from '../support/unused.ts'

it('with access: iam, each HTTP route is listed as public or protected', () => {
  const telemetry = { log: NOOP_LOG, meter: new MetricsRegistry() }
  const deps: NodeRoutesDeps = {
    spec: testSpec({ access: 'iam' }),
    thread: { ...telemetry, roster: () => undefined, disk: unused },
    shards: {
      external: UNREACHABLE_CALLER,
      hasUserThreads: false,
      poll: unused,
      request: unused,
      requestAll: unused,
      requestSystem: unused,
    },
    links: {
      peers: unused,
      network: unused,
      get faults() {
        return unused()
      },
    },
  }
  const access = startHttpAccessControl(deps)
  const slots = new ConnectionSlots({ ...telemetry, port: 'http', limit: 1 })
  const gateway = nodeGateway(deps.spec, access, slots, NOOP_LOG)
  const gatewayPaths = PROTECTED_PAGES.filter((path) => gateway?.handles(path))
  assert.deepEqual(
    [...Object.keys(nodeRoutes(deps, access)), ...gatewayPaths].sort(),
    [...Object.keys(PUBLIC_PAGES), ...PROTECTED_PAGES].sort(),
  )
})
