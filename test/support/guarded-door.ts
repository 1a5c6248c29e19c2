/** A client port that asks the policy, over one inline node; whoever names himself is believed. */

import { SYSTEM } from '../../src/actors/chainfire/system/group.ts'
import { FLARE_OPTIONS } from '../../src/actors/flaredb/options.ts'
import { AUDIT_DEFAULTS } from '../../src/actors/iam/audit/options.ts'
import type { Chainfire } from '../../src/api/chainfire/router/chainfire.ts'
import { createAsyncFlareRouter } from '../../src/api/flaredb/router/async-router.ts'
import { Bootstrap } from '../../src/api/gate/bootstrap.ts'
import type { Authenticator } from '../../src/api/gate/caller.ts'
import { IamGate } from '../../src/api/gate/iam-gate.ts'
import { iamServices } from '../../src/api/iam/services.ts'
import { AuditClient } from '../../src/api/iam/state/audit-client.ts'
import { PolicyCache } from '../../src/api/iam/state/policy-cache.ts'
import { officeOf } from '../../src/api/iam/tokens/node-office.ts'
import type { TokenOffice } from '../../src/api/iam/tokens/office.ts'
import { fetchJson } from '../../src/api/iam/tokens/outside/guarded-fetch.ts'
import type { Clock } from '../../src/base/ports/clock.ts'
import { NOOP_METER } from '../../src/base/ports/meter.ts'
import { connect, type PlasmaClient } from '../../src/client/connect.ts'
import type { PolicyRecord } from '../../src/core/iam/policy/records.ts'
import type { Method } from '../../src/rpc/grpc/service.ts'
import { Code, Status } from '../../src/rpc/grpc/status.ts'
import { secureRandomBytes, SYSTEM_CLOCK } from '../../src/runtime/threads/real-clock.ts'
import { InlineCluster } from './inline-cluster.ts'
import { letTimePass } from './passing-time.ts'
import { openDoorOver } from './running-door.ts'

export interface GuardedDoor {
  readonly endpoint: string
  readonly chainfire: Chainfire
  readonly policy: PolicyCache
  readonly gate: IamGate
  readonly tokens: TokenOffice
  /** IAM's own. */
  readonly services: readonly (readonly Method[])[]
  /** One who asks as this user; as nobody without. */
  as(user?: string): PlasmaClient
  close(): Promise<void>
}

export const believing: Authenticator = {
  whoAsks({ fields }) {
    const id = fields.authorization?.replace('Bearer ', '')
    if (id === undefined) return new Status(Code.UNAUTHENTICATED, 'who is it?')
    const principal = { kind: 'user', id } as const
    return { principal, ceiling: undefined, expiresMs: Number.POSITIVE_INFINITY, method: 'token' }
  },
}

export const runGuarded = (...records: readonly PolicyRecord[]): Promise<GuardedDoor> =>
  run(records, undefined)

/** The same with real authentication: clients need API keys or tokens, which expire by `clock`. */
export const runAuthenticated = (
  clock: Clock,
  ...records: readonly PolicyRecord[]
): Promise<GuardedDoor> => run(records, clock)

async function run(
  records: readonly PolicyRecord[],
  clock: Clock | undefined,
): Promise<GuardedDoor> {
  const signed = { ...AUDIT_DEFAULTS, signingSeed: new Uint8Array(32) }
  const cluster = new InlineCluster({ nodes: 1, flare: FLARE_OPTIONS, audit: signed })
  const node = await cluster.leader()
  await cluster.leader(20_000, SYSTEM)
  const time = letTimePass(cluster)
  const options = { node, founders: [node], timeoutMs: 8_000, maxStalenessMs: 30_000 }
  const external = cluster.node(node).external(1)
  const policy = new PolicyCache(external, options)
  const desk = { allowsEvery: 1, whenFull: 'deny', room: 1_000 } as const
  const audit = new AuditClient({ node, founders: [node], external, buffer: desk })
  const gate: IamGate = new IamGate({
    policy,
    authenticator: clock
      ? { whoAsks: (...args) => tokens.authenticator.whoAsks(...args) }
      : believing,
    audit,
    meter: NOOP_METER,
    callsPerSecond: 0,
  })
  const host = { clock: clock ?? SYSTEM_CLOCK, draw: secureRandomBytes, fetch: fetchJson, meter: NOOP_METER }
  const bootstrap = new Bootstrap({ ...host, policy })
  const identity = { issuer: 'urn:plasma:demo', secrets: ['a secret for tests'] }
  const tokens = officeOf({ ...identity, ...host, policy, bootstrap, audit })
  const note = {
    atMs: 1,
    actor: 'a test',
    action: 'iam:policy:change',
    target: '',
    source: '',
    reason: '',
  }
  const operations = records.map((record) => ({ does: 'create', record }) as const)
  const made = await policy.change({ operations, note, by: undefined })
  if (!made.ok) throw new Error(made.problem.text)
  // Else the first question may come before the door has heard of the policy.
  await policy.newest()
  const chainfire = cluster.face(node)
  const flare = createAsyncFlareRouter(external, { node, timeoutMs: 30_000 })
  const door = await openDoorOver(chainfire, {
    policy,
    gate,
    flare,
    ...(clock && { tokens, isGuarded: true }),
  })
  const clients: PlasmaClient[] = []
  const endpoint = `127.0.0.1:${door.port}`
  return {
    endpoint,
    chainfire,
    policy,
    gate,
    tokens,
    services: iamServices({ policy, tokens, audit }),
    as(token) {
      const client = connect({ endpoints: [endpoint], token, timeoutMs: 60_000 })
      clients.push(client)
      return client
    },
    async close() {
      for (const client of clients) client.close()
      await door.close()
      await time.stop()
      cluster.crash(node)
    },
  }
}
