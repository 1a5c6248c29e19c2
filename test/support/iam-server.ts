/**
 * A client server with `IamGate` on one inline node. By default the bearer token is taken as the
 * user's name.
 */

import { SYSTEM } from '../../src/actors/chainfire/system/names.ts'
import { FLARE_OPTIONS } from '../../src/actors/flaredb/options.ts'
import { AUDIT_DEFAULTS } from '../../src/actors/iam/audit/options.ts'
import type { Authenticator } from '../../src/api/access/gate.ts'
import type { Membership } from '../../src/api/chainfire/membership.ts'
import { createAsyncFlareRouter } from '../../src/api/flaredb/router/async-router.ts'
import type { Chainfire } from '../../src/api/group/chainfire.ts'
import { IamGate } from '../../src/api/iam/gate.ts'
import { iamServices } from '../../src/api/iam/services.ts'
import { AuditClient } from '../../src/api/iam/state/audit-client.ts'
import { PolicyCache } from '../../src/api/iam/state/policy-cache.ts'
import { Bootstrap } from '../../src/api/iam/tokens/bootstrap.ts'
import { createTokenComponents, type TokenComponents } from '../../src/api/iam/tokens/components.ts'
import { fetchJson } from '../../src/api/iam/tokens/guarded-fetch.ts'
import { RecordStore } from '../../src/api/records/record-store.ts'
import { type Clock, NOOP_METER } from '../../src/base/ports.ts'
import { connect, type PlasmaClient } from '../../src/client/connect.ts'
import type { PolicyRecord } from '../../src/core/iam/policy/records.ts'
import type { DurableActor } from '../../src/durable/actors/definition.ts'
import { SERVER_CLOCK } from '../../src/rpc/clock.ts'
import type { Method } from '../../src/rpc/grpc/service.ts'
import { Code, Status } from '../../src/rpc/grpc/status.ts'
import type { TlsIdentity } from '../../src/rpc/tls.ts'
import { SYSTEM_CLOCK, secureRandomBytes } from '../../src/runtime/threads/system.ts'
import type { ClientServerOptions } from './client-server.ts'
import { actorServiceOf, BANK_ACTORS, membershipOf, openServerOn } from './client-server.ts'
import { autoAdvanceTime, InlineCluster } from './inline-cluster.ts'
import { rulesOf, storesOn } from './services.ts'

export interface IamServer {
  readonly endpoint: string
  readonly chainfire: Chainfire
  readonly policy: PolicyCache
  readonly gate: IamGate
  readonly membership: Membership
  readonly tokens: TokenComponents
  readonly bootstrap: Bootstrap
  /** IAM's gRPC services. */
  readonly services: readonly (readonly Method[])[]
  /** A client that calls as this user, or anonymously. */
  clientAs(user?: string): PlasmaClient
  /** Opens another port, with TLS, and returns its endpoint. */
  listenWithTls(tls: TlsIdentity): Promise<string>
  /** Opens another port, and returns its endpoint. */
  listen(options: Partial<ClientServerOptions>): Promise<string>
  /** A store that shares nothing with the server's, like that of another node. */
  newRecordStore(): RecordStore
  close(): Promise<void>
}

export const trustingAuthenticator: Authenticator = {
  authenticate({ fields }) {
    const id = fields.authorization?.replace('Bearer ', '')
    if (id === undefined) return new Status(Code.UNAUTHENTICATED, 'missing bearer token')
    const principal = { kind: 'user', id } as const
    return { principal, ceiling: undefined, expiresMs: Number.POSITIVE_INFINITY, method: 'token' }
  },
}

export const startIamServer = (...records: readonly PolicyRecord[]): Promise<IamServer> =>
  run(records, undefined)

export const startActorServer = (
  actors: readonly DurableActor[],
  ...records: readonly PolicyRecord[]
): Promise<IamServer> => run(records, undefined, actors)

/** Uses real authentication: clients need API keys or tokens, which expire by `clock`. */
export const startAuthenticatingServer = (
  clock: Clock,
  ...records: readonly PolicyRecord[]
): Promise<IamServer> => run(records, clock)

async function run(
  records: readonly PolicyRecord[],
  clock: Clock | undefined,
  actors = BANK_ACTORS,
): Promise<IamServer> {
  const auditOptions = { ...AUDIT_DEFAULTS, signingSeed: new Uint8Array(32) }
  const cluster = new InlineCluster({
    nodes: 1,
    flare: FLARE_OPTIONS,
    audit: auditOptions,
    userActors: () => ({ durableActors: actors }),
  })
  const node = await cluster.leader()
  await cluster.leader(20_000, SYSTEM)
  const time = autoAdvanceTime(cluster)
  const options = {
    node,
    roster: () => cluster.roster(node),
    timeoutMs: 8_000,
    maxStalenessMs: 30_000,
  }
  const external = cluster.node(node).external(1)
  const policy = new PolicyCache(external, options)
  const buffer = { allowsEvery: 1, whenFull: 'deny', capacity: 1_000 } as const
  const audit = new AuditClient({ ...options, external, buffer })
  const gate: IamGate = new IamGate({
    clock: SERVER_CLOCK,
    policy,
    authenticator: clock
      ? { authenticate: (...args) => tokens.authenticator.authenticate(...args) }
      : trustingAuthenticator,
    audit,
    meter: NOOP_METER,
    callsPerSecond: () => 0,
    rules: rulesOf(new Map(actors.map((each) => [each.kind, each]))),
  })
  const common = {
    clock: clock ?? SYSTEM_CLOCK,
    randomBytes: secureRandomBytes,
    fetch: fetchJson,
    meter: NOOP_METER,
  }
  const bootstrap = new Bootstrap({ ...common, policy })
  const identity = { issuer: 'urn:plasma:demo', secrets: ['a secret for tests'] }
  const tokens = createTokenComponents({ ...identity, ...common, policy, bootstrap, audit })
  const note = {
    atMs: 1,
    actor: 'a test',
    action: 'iam:policy:change',
    target: '',
    source: '',
    reason: '',
  }
  const operations = records.map((record) => ({ type: 'create', record }) as const)
  const outcome = await policy.change({ operations, auditInfo: note, author: undefined })
  if (!outcome.ok) throw new Error(outcome.problem.text)
  // Otherwise the first request may arrive before the policy is loaded.
  await policy.newest()
  const chainfire = cluster.router(node)
  const flare = createAsyncFlareRouter(external, { node, timeoutMs: 30_000 })
  const membership = {
    ...membershipOf(cluster, node),
    stores: storesOn(external, node),
    audit: policy.store,
  }
  const overrides = {
    policy,
    gate,
    flare,
    actors: actorServiceOf(cluster, node, actors),
    membership,
    audit,
    tokens,
  }
  const server = await openServerOn(chainfire, overrides)
  const servers = [server]
  const clients: PlasmaClient[] = []
  async function listen(more: Partial<ClientServerOptions>): Promise<string> {
    const other = await openServerOn(chainfire, { ...overrides, ...more })
    servers.push(other)
    return `${more.tls ? 'localhost' : '127.0.0.1'}:${other.port}`
  }
  const endpoint = `127.0.0.1:${server.port}`
  return {
    endpoint,
    chainfire,
    policy,
    gate,
    membership,
    newRecordStore: () => new RecordStore(external, options),
    tokens,
    bootstrap,
    services: iamServices({ policy, tokens, audit }),
    clientAs(token) {
      const client = connect({ endpoints: [endpoint], token, timeoutMs: 60_000 })
      clients.push(client)
      return client
    },
    listenWithTls: (tls) => listen({ tls }),
    listen,
    async close() {
      for (const client of clients) client.close()
      for (const each of servers) await each.close()
      await time.stop()
      cluster.crash(node)
    },
  }
}
