/**
 * The client port of one thread: all gRPC services, their JSON gateways, and a few HTTP/1.1
 * endpoints. A node opens one on every thread that serves clients.
 */

import type { IncomingMessage, ServerResponse } from 'node:http'
import type { Log, Meter, Random } from '../base/ports.ts'
import type { Tracer } from '../base/tracer.ts'
import { MAX_INPUT_BYTES } from '../core/durable/limits.ts'
import { ConnectionSlots } from '../rpc/connection-slots.ts'
import { CallLatency, SlowLog } from '../rpc/grpc/call-observers.ts'
import { healthService } from '../rpc/grpc/health-service.ts'
import { reflectionService } from '../rpc/grpc/reflection-service.ts'
import { GrpcServer, type GrpcServerOptions } from '../rpc/grpc/server.ts'
import type { Method } from '../rpc/grpc/service.ts'
import { JsonGateway } from '../rpc/json/gateway.ts'
import { Listener } from '../rpc/listener.ts'
import type { MemoryBudget } from '../rpc/memory-budget.ts'
import type { TlsIdentity } from '../rpc/tls.ts'
import {
  type StreamHandler,
  TRANSPORT_DEFAULTS,
  type Transport,
  type TransportOptions,
} from '../rpc/transport.ts'
import type { Gate } from './access/gate.ts'
import type { SnapshotDeps } from './backup/snapshot-handler.ts'
import { authService, iamAuthService } from './chainfire/auth/service.ts'
import { clusterService } from './chainfire/cluster-service.ts'
import type { EtcdServiceDeps } from './chainfire/deps.ts'
import { importService } from './chainfire/import-service.ts'
import { etcdInterceptor } from './chainfire/interceptor.ts'
import { kvService } from './chainfire/kv-service.ts'
import { LeaderMonitor } from './chainfire/leader-monitor.ts'
import { leaseService } from './chainfire/lease-service.ts'
import { lockServices } from './chainfire/locks/services.ts'
import { maintenanceService } from './chainfire/maintenance-service.ts'
import type { Membership } from './chainfire/membership.ts'
import type { Chainfire } from './chainfire/router/chainfire.ts'
import { watchService } from './chainfire/watch-service.ts'
import { deployService } from './deploy/service.ts'
import { DeploymentStore } from './deploy/store.ts'
import { BATCH_PATH, CallBatch } from './durable/call-batch.ts'
import { type ActorServiceDeps, actorService, ProjectAccess } from './durable/service.ts'
import { SocketServer } from './durable/socket/server.ts'
import type { AsyncFlareRouter } from './flaredb/router/async-router.ts'
import { FlareRequestMetrics, flareHealthChecks, flareServices } from './flaredb/services.ts'
import { withCatalog } from './gate/catalog-gate.ts'
import { type EndUserOptions, withEndUsers } from './gate/end-user-gate.ts'
import type { EtcdAuth } from './gate/etcd-auth.ts'
import { iamServices } from './iam/services.ts'
import type { AuditClient } from './iam/state/audit-client.ts'
import type { PolicyCache } from './iam/state/policy-cache.ts'
import type { TokenComponents } from './iam/tokens/components.ts'
import { type ClientLimits, ENVELOPE_BYTES } from './limits.ts'
import { membershipService } from './membership/service.ts'

export interface ClientServerOptions {
  readonly host: string
  /** 0 selects a free port; see `ClientServer.port`. */
  readonly port: number
  /**
   * Sets SO_REUSEPORT, so that several threads can listen and the kernel distributes connections.
   */
  readonly reusePort: boolean
  /** Undefined for plaintext. */
  readonly tls: TlsIdentity | undefined
  readonly chainfire: Chainfire
  readonly flare: AsyncFlareRouter
  readonly actors: ActorServiceDeps
  readonly tracer?: Tracer | undefined
  /** Why this node takes no deployed code. */
  readonly deployRefusal?: string | undefined
  readonly policy: PolicyCache
  readonly tokens: TokenComponents
  /** Undefined with `access: iam`. */
  readonly etcdAuth: EtcdAuth | undefined
  /** Absent with `access: open`. */
  readonly audit?: AuditClient | undefined
  readonly membership: Membership
  readonly backup: SnapshotDeps
  readonly random: Random
  readonly gate: Gate
  /** Absent unless the config has `users`. */
  readonly endUsers?: EndUserOptions | undefined
  /** The HTTP/2 implementation. */
  readonly Transport: new (
    options: TransportOptions,
    open: StreamHandler,
  ) => Transport
  readonly limits: ClientLimits
  /** The origins whose pages may use the actors' HTTP API. */
  readonly allowedOrigins: readonly string[]
  /** The thread's budget. If absent, the server has its own. */
  readonly memory?: MemoryBudget
  /** False while the node rejects writes for lack of disk space. */
  readonly hasSpace?: () => Promise<boolean>
  readonly meter: Meter
  readonly log: Log
  /** Handles HTTP/1.1 requests, such as `/health`, `/version` and `/metrics`. */
  readonly httpHandler: (request: IncomingMessage, response: ServerResponse) => void
}

export interface ClientServer {
  readonly port: number
  /** The number of open HTTP/2 connections on this thread. */
  connections(): number
  /** Replaces the certificates for future connections. */
  renew(identity: TlsIdentity): void
  /** Stops listening, ends calls with UNAVAILABLE, and resolves when all connections are closed. */
  close(): Promise<void>
}

const GRACE_MS = 1_000

/** Rejects with the error of `listen`, such as EADDRINUSE or EACCES. */
export async function openClientServer(deps: ClientServerOptions): Promise<ClientServer> {
  const { limits, meter, log } = deps
  const leaders = new LeaderMonitor(deps.chainfire, limits.electionMs)
  const slowLog = new SlowLog(log, limits.slowMs)
  const requests = new FlareRequestMetrics(meter)
  const latency = new CallLatency(meter)
  const slots = new ConnectionSlots({ port: 'client', limit: limits.maxConnections, meter, log })
  const grpcOptions: GrpcServerOptions = {
    maxMessageBytes: limits.maxRequestBytes + ENVELOPE_BYTES,
    maxResponseBytes: limits.maxResponseBytes,
    messageInterceptor: withCatalog(withEndUsers(deps.gate, deps.endUsers), deps.actors.catalog),
    callInterceptor: etcdInterceptor(leaders, meter),
    onCompleted(call, nowMs) {
      slowLog.record(call, nowMs)
      requests.record(call)
      latency.record(call)
    },
    slots,
    meter,
    log,
  }
  const flare = flareServices(deps.flare, deps.gate, meter, deps.membership.audit)
  const health = healthService(flareHealthChecks(deps.flare, flare), deps.hasSpace)
  const etcd = chainfireServices({ ...deps, leaders })
  const { authorizer } = deps.gate
  const services = [
    ...etcd,
    ...flare,
    ...iamServices(deps),
    membershipService(deps.membership),
    importService(deps),
    deployService({
      store: new DeploymentStore(deps.policy.store),
      membership: deps.membership,
      refusal: deps.deployRefusal,
    }),
    actorService(
      deps.actors,
      authorizer && new ProjectAccess(authorizer, deps.policy),
      meter,
      deps.tracer,
    ),
    health,
  ]
  const names = services.flatMap((methods) => methods.slice(0, 1).map(({ service }) => service))
  const server = new GrpcServer(grpcOptions, [...services, reflectionService(names)])
  const options = { ...TRANSPORT_DEFAULTS, maxConcurrentStreams: limits.maxConcurrentStreams }
  const gateways = [etcdJsonGateway(server, grpcOptions), actorGateway(server, deps)]
  const gatewayOf = (path = '') => gateways.find((each) => each.handles(path))
  const open: StreamHandler = (stream) => {
    const path = stream.fields[':path']
    if (path === BATCH_PATH) return new CallBatch(server, stream)
    return (gatewayOf(path) ?? server).open(stream)
  }
  const transport = new deps.Transport(options, open)
  const gateway = { handles: (path: string) => gatewayOf(path) !== undefined, open }
  const sockets = new SocketServer({
    ...{ server, slots, meter, allowedOrigins: deps.allowedOrigins, isOpen: !authorizer },
    gate: grpcOptions.messageInterceptor,
    router: deps.actors.durable,
  })
  const webSocket = { path: '/v1/socket', accept: sockets.accept.bind(sockets) }
  const listener = await Listener.open({ ...deps, transport, gateway, webSocket, slots })
  void leaders.run()
  return {
    port: listener.port,
    connections: () => transport.connections(),
    renew: (identity) => listener.renew(identity),
    async close() {
      server.stop()
      sockets.close()
      leaders.close()
      await listener.close(GRACE_MS)
    },
  }
}

/** Base64 needs 4/3. The rest is for field names and whitespace. */
const JSON_BYTES_PER_MESSAGE_BYTE = 2

export const etcdJsonGateway = (
  server: GrpcServer,
  { maxMessageBytes, log }: Pick<GrpcServerOptions, 'maxMessageBytes' | 'log'>,
): JsonGateway =>
  new JsonGateway({
    prefix: /^\/v3(?:beta)?\//,
    load: async () => (await import('./chainfire/json-routes.ts')).ETCD_JSON_API,
    maxJsonBytes: JSON_BYTES_PER_MESSAGE_BYTE * maxMessageBytes,
    open: (stream) => server.open(stream),
    identify: (call) => server.identify(call),
    log,
  })

function actorGateway(server: GrpcServer, deps: ClientServerOptions): JsonGateway {
  const { actors, allowedOrigins, gate, log } = deps
  const options = { allowedOrigins, isOpen: !gate.authorizer, catalog: actors.catalog }
  return new JsonGateway({
    prefix: /^\/v1\//,
    load: async () => (await import('./durable/http/routes.ts')).actorHttpApi(options),
    maxJsonBytes: MAX_INPUT_BYTES,
    open: (stream) => server.open(stream),
    identify: (call) => server.identify(call),
    log,
  })
}

const chainfireServices = (
  deps: ClientServerOptions & EtcdServiceDeps,
): readonly (readonly Method[])[] => [
  kvService(deps),
  watchService(deps),
  leaseService(deps),
  clusterService(deps),
  maintenanceService(deps),
  deps.etcdAuth ? authService(deps, deps.etcdAuth) : iamAuthService(deps),
  ...lockServices(deps),
]
