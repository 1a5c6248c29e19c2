/**
 * The client port of one thread: all gRPC services, their JSON gateways, and a few HTTP/1.1
 * endpoints. A node opens one on every thread that serves clients.
 */

import type { Random } from '../base/ports.ts'
import { healthService } from '../rpc/grpc/health-service.ts'
import { reflectionService } from '../rpc/grpc/reflection-service.ts'
import { GrpcServer, type GrpcServerOptions } from '../rpc/grpc/server.ts'
import type { Method } from '../rpc/grpc/service.ts'
import { JsonGateway } from '../rpc/json/gateway.ts'
import type { Gate } from './access/gate.ts'
import {
  type ActorServer,
  type ActorServerOptions,
  actorService,
  grpcOptionsOf,
  openActorServer,
} from './actor-server.ts'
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
import { pauseService } from './deploy/pauses.ts'
import { deployService } from './deploy/service.ts'
import { DeploymentStore } from './deploy/store.ts'
import { ProjectAccess } from './durable/project-access.ts'
import type { AsyncFlareRouter } from './flaredb/router/async-router.ts'
import { FlareRequestMetrics, flareHealthChecks, flareServices } from './flaredb/services.ts'
import { withCatalog } from './gate/catalog-gate.ts'
import { type EndUserOptions, withEndUsers } from './gate/end-user-gate.ts'
import type { EtcdAuth } from './gate/etcd-auth.ts'
import { iamServices } from './iam/services.ts'
import type { AuditClient } from './iam/state/audit-client.ts'
import type { PolicyCache } from './iam/state/policy-cache.ts'
import type { TokenComponents } from './iam/tokens/components.ts'
import { membershipService } from './membership/service.ts'

/** What the gRPC services of a client port need. None of it is a socket, so the simulator can supply it too. */
export interface ClientServiceOptions
  extends Pick<ActorServerOptions, 'actors' | 'tracer' | 'limits' | 'clock' | 'meter' | 'log'> {
  readonly chainfire: Chainfire
  readonly flare: AsyncFlareRouter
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
  /** False while the node rejects writes for lack of disk space. */
  readonly hasSpace?: () => Promise<boolean>
}

export type ClientServerOptions = ClientServiceOptions & ActorServerOptions

export type ClientServer = ActorServer

/** Rejects with the error of `listen`, such as EADDRINUSE or EACCES. */
export async function openClientServer(deps: ClientServerOptions): Promise<ClientServer> {
  const { leaders, ...services } = createClientServices(deps)
  const opened = await openActorServer(deps, {
    ...services,
    isOpen: !deps.gate.authorizer,
    gateways: [etcdJsonGateway(services.server, services.grpcOptions)],
  })
  void leaders.run()
  return {
    ...opened,
    async close() {
      const closed = opened.close()
      leaders.close()
      await closed
    },
  }
}

/** Puts all services behind the gate of one gRPC server. The caller must run `leaders` for as long as it serves. */
export function createClientServices(deps: ClientServiceOptions) {
  const { limits, meter } = deps
  const leaders = new LeaderMonitor(deps.chainfire, deps.clock, limits.electionMs)
  const requests = new FlareRequestMetrics(meter)
  const grpcOptions = grpcOptionsOf(deps, {
    port: 'client',
    gate: withCatalog(withEndUsers(deps.gate, deps.endUsers), deps.actors.catalog),
    callInterceptor: etcdInterceptor(leaders, meter),
    onCompleted: (call) => requests.record(call),
  })
  const flare = flareServices(deps.flare, deps.gate, meter, deps.membership.audit)
  const health = healthService(flareHealthChecks(deps.flare, flare), deps.hasSpace)
  const etcd = chainfireServices({ ...deps, leaders })
  const { authorizer } = deps.gate
  const projects = authorizer && new ProjectAccess(authorizer, deps.policy)
  const deploy = { store: new DeploymentStore(deps.policy.store), membership: deps.membership }
  const actors = actorService(deps, grpcOptions, projects, pauseService(deploy))
  const services = [
    ...etcd,
    ...flare,
    ...iamServices(deps),
    membershipService(deps.membership),
    importService(deps),
    deployService({ ...deploy, refusal: deps.deployRefusal }),
    actors.methods,
    health,
  ]
  const names = services.flatMap((methods) => methods.slice(0, 1).map(({ service }) => service))
  const server = new GrpcServer(grpcOptions, [...services, reflectionService(names)])
  return { server, port: actors.port, grpcOptions, leaders }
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

const chainfireServices = (
  deps: ClientServiceOptions & EtcdServiceDeps,
): readonly (readonly Method[])[] => [
  kvService(deps),
  watchService(deps),
  leaseService(deps),
  clusterService(deps),
  maintenanceService(deps),
  deps.etcdAuth ? authService(deps, deps.etcdAuth) : iamAuthService(deps),
  ...lockServices(deps),
]
