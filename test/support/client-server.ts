/** A client server on one inline node, for tests of the API and the client libraries. */

import { hash } from 'node:crypto'
import { OPEN_GATE } from '../../src/api/access/gate.ts'
import { NodeActivity } from '../../src/api/backup/activity.ts'
import type { SnapshotDeps } from '../../src/api/backup/snapshot-handler.ts'
import {
  createEtcdAuth,
  type EtcdAuth,
  type EtcdAuthOptions,
} from '../../src/api/chainfire/auth/components.ts'
import { ChainfireHandlers } from '../../src/api/chainfire/handlers.ts'
import type { Membership } from '../../src/api/chainfire/membership.ts'
import { flareSection } from '../../src/api/flaredb/backup-section.ts'
import { flareHandlers } from '../../src/api/flaredb/handlers.ts'
import {
  type AsyncFlareRouter,
  createAsyncFlareRouter,
} from '../../src/api/flaredb/router/async-router.ts'
import type { Chainfire } from '../../src/api/group/chainfire.ts'
import { type IamDeps, iamServices } from '../../src/api/iam/services.ts'
import { PolicyCache } from '../../src/api/iam/state/policy-cache.ts'
import { Bootstrap } from '../../src/api/iam/tokens/bootstrap.ts'
import { createTokenComponents } from '../../src/api/iam/tokens/components.ts'
import { fetchJson } from '../../src/api/iam/tokens/guarded-fetch.ts'
import { ETCD_LIMITS } from '../../src/api/limits.ts'
import { memberIdOf } from '../../src/api/membership/etcd-identity.ts'
import { InviteStore } from '../../src/api/membership/invite-store.ts'
import type { ListenOptions, OpenPort } from '../../src/api/port.ts'
import { openPort } from '../../src/api/port.ts'
import { RecordStore } from '../../src/api/records/record-store.ts'
import { assembleClientPort, type ClientPortOptions } from '../../src/api/server.ts'
import { type NodeName, nodeName } from '../../src/base/ids.ts'
import { NOOP_LOG, NOOP_METER } from '../../src/base/ports.ts'
import { VERSIONS } from '../../src/base/versions.ts'
import type { DurableActor } from '../../src/durable/actors/definition.ts'
import type { ActorServiceDeps } from '../../src/durable/api/actor-port-service.ts'
import { Catalog } from '../../src/durable/api/catalog.ts'
import { type DurableHandlerDeps, DurableHandlers } from '../../src/durable/api/handlers.ts'
import { DurableRouter } from '../../src/durable/api/router.ts'
import { manifestOf } from '../../src/durable/node/manifest.ts'
import { BACKUP_GROUPS } from '../../src/formats/backup/records.ts'
import { SERVER_CLOCK } from '../../src/rpc/clock.ts'
import { Http2Transport } from '../../src/rpc/h2/transport.ts'
import type { ExternalCaller } from '../../src/runtime/index.ts'
import { secureRandomBytes } from '../../src/runtime/threads/system.ts'
import { bankAccount } from '../durable/support/bank-actors.ts'
import { machine } from '../durable/support/project-actors.ts'
import { CHAINFIRE, type InlineCluster, type RunningInline, runInline } from './inline-cluster.ts'
import { SeededRandom } from './inline-world.ts'
import { fixedRoster } from './roster.ts'
import { RULES } from './services.ts'
import { unused } from './unused.ts'

export interface RunningServer {
  readonly endpoint: string
  readonly port: number
  readonly memberId: bigint
  readonly chainfire: Chainfire
  readonly server: OpenPort
  close(): Promise<void>
}

/** An external caller that reaches no actor. */
export const UNREACHABLE_CALLER: ExternalCaller = {
  send() {},
  ask: (_to, _message, _timeoutMs, onResult) => onResult({ ok: false, reason: 'unreachable' }),
  openPort: (kind) => ({ ref: kind.ref(nodeName('n1'), '0'), send() {}, close() {} }),
  nowMs: () => 0,
  isConnected: () => true,
  after: () => false,
}

const SINGLE_NODE = {
  node: nodeName('n1'),
  roster: fixedRoster([nodeName('n1')]),
  timeoutMs: 1_000,
  maxStalenessMs: 5_000,
}

const storesOn = (records: RecordStore) => ({ records, invites: new InviteStore(records) })

export const MEMBERSHIP: Membership = {
  ...SINGLE_NODE,
  external: UNREACHABLE_CALLER,
  clusterId: 0xc1n,
  memberId: memberIdOf(SINGLE_NODE.roster(), 'n1'),
  clientUrlOf: () => 'http://127.0.0.1:2379',
  mainGroup: CHAINFIRE,
  stores: undefined,
  audit: undefined,
  autoCompaction: () => false,
  ...storesOn(new RecordStore(UNREACHABLE_CALLER, SINGLE_NODE)),
  randomBytes: (length) => crypto.getRandomValues(new Uint8Array(length)),
  wallMs: Date.now,
  ticketContacts: () => ({ keys: [], addresses: ['127.0.0.1:24791'], warnings: [] }),
}

/** The membership as a node of an inline cluster sees it. */
export const membershipOf = (cluster: InlineCluster, node: NodeName): Membership => ({
  ...MEMBERSHIP,
  node,
  external: cluster.node(node).external(1),
  timeoutMs: 8_000,
  roster: () => cluster.roster(node),
  memberId: memberIdOf(cluster.roster(node), node),
  ...storesOn(
    new RecordStore(cluster.node(node).external(1), {
      node,
      roster: () => cluster.roster(node),
      timeoutMs: 8_000,
    }),
  ),
})

/** Backups on the node that `membership` describes. */
export const backupOf = (membership: Membership, flare?: AsyncFlareRouter): SnapshotDeps => ({
  ...membership,
  groups: BACKUP_GROUPS,
  sections: flare ? [flareSection(flare, membership)] : [],
  clusterName: 'demo',
  plasmaVersion: '0.0.0',
  diskVersion: () => VERSIONS.max,
  settings: [],
  clock: SERVER_CLOCK,
  activity: new NodeActivity(NodeActivity.counters(0), 0),
  log: NOOP_LOG,
})

const identity = { issuer: 'urn:plasma:demo', secrets: ['a secret for tests'] }

/** etcd's authentication on a node of an inline cluster, with a fast password hash. */
export const etcdAuthOf = (
  cluster: InlineCluster,
  node: NodeName,
  overrides: Partial<EtcdAuthOptions> = {},
) =>
  createEtcdAuth(cluster.node(node).external(1), {
    ...identity,
    node,
    roster: () => cluster.roster(node),
    timeoutMs: 8_000,
    marker: cluster.authMarkers.get(node)!,
    hasher: { hash: async (_source, password) => hash('sha256', password, 'buffer') },
    rules: RULES,
    baseGate: OPEN_GATE,
    namesUser: () => true,
    isRemote: () => false,
    clock: SERVER_CLOCK,
    randomBytes: secureRandomBytes,
    meter: NOOP_METER,
    ...overrides,
  })

export const BANK_ACTORS: readonly DurableActor[] = [bankAccount, machine]

/** The actor service on a node of an inline cluster that runs FlareDB and these actors. */
export function actorServiceOf(
  cluster: InlineCluster,
  node: NodeName,
  actors = BANK_ACTORS,
): ActorServiceDeps {
  const catalog = new Catalog(actors.map(manifestOf))
  const options = { node, timeoutMs: 30_000, kinds: catalog }
  return {
    ...identity,
    catalog,
    durable: DurableRouter.create(cluster.node(node).external(1), options),
  }
}

/** The parts of a client port with all services, each of which a test can replace. */
export interface ClientServerOptions
  extends ClientPortOptions,
    ListenOptions,
    Omit<DurableHandlerDeps, 'flare'>,
    IamDeps {
  readonly membership: Membership
  readonly flare: AsyncFlareRouter
  readonly etcdAuth: EtcdAuth | undefined
}

function openClientServer(chainfire: Chainfire, options: ClientServerOptions): Promise<OpenPort> {
  const { membership, etcdAuth, flare } = options
  const etcd = new ChainfireHandlers({
    ...options,
    chainfire,
    clusterId: () => membership.clusterId,
    createAuth: unused,
    random: new SeededRandom(1),
  })
  etcd.auth = etcdAuth
  const handlers = [
    etcd,
    flareHandlers({
      ...membership,
      ...options,
      router: flare,
      isEnabled: false,
      minFreeBytes: unused,
    }),
    { clientPort: () => ({ serve: () => ({ services: iamServices(options) }) }) },
    new DurableHandlers({ ...options, flare: membership.stores && flare }),
  ]
  return openPort(options, assembleClientPort(options, handlers))
}

/** Opens a client server on the given router, with test defaults for everything else. */
export function openServerOn(
  chainfire: Chainfire,
  overrides: Partial<ClientServerOptions> = {},
): Promise<OpenPort> {
  const policy = new PolicyCache(UNREACHABLE_CALLER, SINGLE_NODE)
  const common = {
    clock: SERVER_CLOCK,
    randomBytes: secureRandomBytes,
    fetch: fetchJson,
    meter: NOOP_METER,
  }
  const bootstrap = new Bootstrap({ ...common, policy })
  return openClientServer(chainfire, {
    host: '127.0.0.1',
    port: 0,
    reusePort: false,
    tls: undefined,
    flare: createAsyncFlareRouter(UNREACHABLE_CALLER, { node: nodeName('n1'), timeoutMs: 1000 }),
    actors: { ...identity, catalog: new Catalog(BANK_ACTORS.map(manifestOf)), durable: undefined },
    policy,
    tokens: createTokenComponents({ ...identity, ...common, policy, bootstrap, audit: undefined }),
    etcdAuth: undefined,
    membership: MEMBERSHIP,
    backup: backupOf(
      overrides.membership ?? MEMBERSHIP,
      overrides.membership?.stores && overrides.flare,
    ),
    gate: OPEN_GATE,
    Transport: Http2Transport,
    limits: ETCD_LIMITS,
    allowedOrigins: [],
    clock: SERVER_CLOCK,
    meter: NOOP_METER,
    log: NOOP_LOG,
    httpHandler: (_request, response) => response.end('a page\n'),
    ...overrides,
  })
}

export async function startServer(
  overrides: Partial<ClientServerOptions> = {},
): Promise<RunningServer> {
  const inline: RunningInline = await runInline()
  const membership = membershipOf(inline.cluster, SINGLE_NODE.node)
  const etcdAuth = etcdAuthOf(inline.cluster, SINGLE_NODE.node)
  const defaults = { membership, etcdAuth, gate: etcdAuth.gate }
  const server = await openServerOn(inline.chainfire, { ...defaults, ...overrides }).catch(
    async (error: unknown) => {
      await inline.close()
      throw error
    },
  )
  return {
    endpoint: `127.0.0.1:${server.port}`,
    port: server.port,
    memberId: membership.memberId,
    chainfire: inline.chainfire,
    server,
    async close() {
      await server.close()
      await inline.close()
    },
  }
}
