/** A client port over one inline node: what door and client tests talk to. */

import { memberId } from '../../src/api/chainfire/ids.ts'
import type { Membership } from '../../src/api/chainfire/member-list.ts'
import type { Chainfire } from '../../src/api/chainfire/router/chainfire.ts'
import { createAsyncFlareRouter } from '../../src/api/flaredb/router/async-router.ts'
import { Bootstrap } from '../../src/api/gate/bootstrap.ts'
import { OPEN_GATE } from '../../src/api/gate/open-gate.ts'
import { PolicyCache } from '../../src/api/iam/state/policy-cache.ts'
import { officeOf } from '../../src/api/iam/tokens/node-office.ts'
import { fetchJson } from '../../src/api/iam/tokens/outside/guarded-fetch.ts'
import { ETCD_LIMITS } from '../../src/api/limits.ts'
import { type ClientDoor, type ClientDoorParts, openClientDoor } from '../../src/api/server.ts'
import { nodeName } from '../../src/base/ids.ts'
import { NOOP_LOG } from '../../src/base/ports/log.ts'
import { NOOP_METER } from '../../src/base/ports/meter.ts'
import { FrameDoor } from '../../src/rpc/h2/frame-door.ts'
import type { ExternalCaller } from '../../src/runtime/index.ts'
import { SeededRandom } from '../../src/runtime/inline/seeded-random.ts'

import { secureRandomBytes, SYSTEM_CLOCK } from '../../src/runtime/threads/real-clock.ts'
import { type RunningInline, runInline } from './running-inline.ts'

export interface RunningDoor {
  readonly endpoint: string
  readonly port: number
  readonly chainfire: Chainfire
  readonly door: ClientDoor
  close(): Promise<void>
}

export const MEMBERSHIP: Membership = {
  clusterId: 0xc1n,
  memberId: memberId('demo', 'n1'),
  members: () => [
    {
      id: memberId('demo', 'n1'),
      name: 'n1',
      peerUrls: ['http://127.0.0.1:24791'],
      clientUrls: ['http://127.0.0.1:2379'],
      learner: false,
    },
  ],
  idOf: (name) => (name === 'n1' ? memberId('demo', 'n1') : undefined),
  sizes: () => ({ allocatedBytes: 4096, inUseBytes: 1024, quotaBytes: 0 }),
}

/** Reaches no actor. */
export const NOBODY: ExternalCaller = {
  send() {},
  ask: (_to, _message, _timeoutMs, onResult) => onResult({ ok: false, reason: 'unreachable' }),
  openPort: (kind) => ({ ref: kind.ref(nodeName('n1'), '0'), send() {}, close() {} }),
  nowMs: () => 0,
  isConnected: () => true,
  after: () => false,
}

const ALONE = {
  node: nodeName('n1'),
  founders: [nodeName('n1')],
  timeoutMs: 1_000,
  maxStalenessMs: 5_000,
}

const identity = { issuer: 'urn:plasma:demo', secrets: ['a secret for tests'] }

/** A door over anything that is a Chainfire. */
export function openDoorOver(
  chainfire: Chainfire,
  more: Partial<ClientDoorParts> = {},
): Promise<ClientDoor> {
  const policy = new PolicyCache(NOBODY, ALONE)
  const host = { clock: SYSTEM_CLOCK, draw: secureRandomBytes, fetch: fetchJson, meter: NOOP_METER }
  const bootstrap = new Bootstrap({ ...host, policy })
  return openClientDoor({
    host: '127.0.0.1',
    port: 0,
    reusePort: false,
    tls: undefined,
    chainfire,
    flare: createAsyncFlareRouter(NOBODY, { node: nodeName('n1'), timeoutMs: 1000 }),
    policy,
    tokens: officeOf({ ...identity, ...host, policy, bootstrap, audit: undefined }),
    isGuarded: false,
    membership: MEMBERSHIP,
    random: new SeededRandom(1),
    gate: OPEN_GATE,
    Door: FrameDoor,
    limits: ETCD_LIMITS,
    meter: NOOP_METER,
    log: NOOP_LOG,
    pages: (_request, response) => response.end('a page\n'),
    ...more,
  })
}

export async function runDoor(more: Partial<ClientDoorParts> = {}): Promise<RunningDoor> {
  const inline: RunningInline = await runInline()
  const door = await openDoorOver(inline.chainfire, more).catch(async (error: unknown) => {
    await inline.close()
    throw error
  })
  return {
    endpoint: `127.0.0.1:${door.port}`,
    port: door.port,
    chainfire: inline.chainfire,
    door,
    async close() {
      await door.close()
      await inline.close()
    },
  }
}
