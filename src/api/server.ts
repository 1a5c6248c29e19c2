/**
 * The client port of one thread: gRPC over HTTP/2 and a few pages over HTTP/1.1 on the same port. It
 * puts the services together; `node` opens one on every thread that serves clients.
 */

import type { IncomingMessage, ServerResponse } from 'node:http'
import type { Log } from '../base/ports/log.ts'
import type { Meter } from '../base/ports/meter.ts'
import type { Random } from '../base/ports/random.ts'
import { ConnectionSlots } from '../rpc/connection-slots.ts'
import type { CallContext, Expiring, Stoppable } from '../rpc/grpc/call-context.ts'
import { CallTimes } from '../rpc/grpc/call-times.ts'
import { GrpcServer } from '../rpc/grpc/grpc-server.ts'
import { healthService } from '../rpc/grpc/health-service.ts'
import { reflectionService } from '../rpc/grpc/reflection-service.ts'
import type { Method } from '../rpc/grpc/service.ts'
import { SlowLog } from '../rpc/grpc/slow-log.ts'
import { Deadlines } from '../rpc/grpc/timeout.ts'
import { Listener } from '../rpc/listener.ts'
import type { TlsIdentity } from '../rpc/tls.ts'
import { type Door, type DoorOptions, ETCD_DOOR, type OpenStream } from '../rpc/transport.ts'
import { authService } from './chainfire/auth-service.ts'
import { clusterService } from './chainfire/cluster-service.ts'
import { etcdGuard } from './chainfire/guard.ts'
import { kvService } from './chainfire/kv-service.ts'
import { LeaderMonitor } from './chainfire/leader-monitor.ts'
import { leaseService } from './chainfire/lease-service.ts'
import { lockServices } from './chainfire/locks.ts'
import { maintenanceService } from './chainfire/maintenance-service.ts'
import type { Membership } from './chainfire/member-list.ts'
import type { Chainfire } from './chainfire/router/chainfire.ts'
import type { ServiceParts } from './chainfire/services.ts'
import { watchService } from './chainfire/watch-service.ts'
import { flareChecks } from './flaredb/health.ts'
import { FlareRequests } from './flaredb/requests.ts'
import type { AsyncFlareRouter } from './flaredb/router/async-router.ts'
import { flareServices } from './flaredb/services.ts'
import type { Gate } from './gate/gate.ts'
import { iamServices } from './iam/services.ts'
import type { AuditClient } from './iam/state/audit-client.ts'
import type { PolicyCache } from './iam/state/policy-cache.ts'
import type { TokenOffice } from './iam/tokens/office.ts'
import { type DoorLimits, ENVELOPE_BYTES } from './limits.ts'

export interface ClientDoorParts {
  readonly host: string
  /** 0: any free one; `ClientDoor.port` names it. */
  readonly port: number
  /** Several threads listen on one port; the kernel shares connections out. */
  readonly reusePort: boolean
  /** Plain text without. */
  readonly tls: TlsIdentity | undefined
  readonly chainfire: Chainfire
  readonly flare: AsyncFlareRouter
  readonly policy: PolicyCache
  readonly tokens: TokenOffice
  /** Whether clients of etcd must log in. */
  readonly isGuarded: boolean
  /** Absent where everybody may do everything: then nothing is noted. */
  readonly audit?: AuditClient | undefined
  readonly membership: Membership
  readonly random: Random
  readonly gate: Gate
  /** Who speaks HTTP/2. */
  readonly Door: new (
    options: DoorOptions,
    open: OpenStream,
  ) => Door
  readonly limits: DoorLimits
  /** False while the node rejects writes for lack of disk space. */
  readonly hasSpace?: () => Promise<boolean>
  readonly meter: Meter
  readonly log: Log
  /** Answers HTTP/1.1 requests on this port: `/health`, `/version`, `/metrics` (`admin` makes it). */
  readonly pages: (request: IncomingMessage, response: ServerResponse) => void
}

export interface ClientDoor {
  readonly port: number
  /** How many client connections stand now on this thread. */
  connections(): number
  /** New certificates, for connections to come. */
  renew(identity: TlsIdentity): void
  /** Stops listening, ends calls with UNAVAILABLE, and resolves when every connection is gone. */
  close(): Promise<void>
}

const GRACE_MS = 1_000

/** Rejects with the error of `listen`: EADDRINUSE, EACCES. */
export async function openClientDoor(parts: ClientDoorParts): Promise<ClientDoor> {
  const { limits, meter, log } = parts
  const leaders = new LeaderMonitor(parts.chainfire)
  const slow = new SlowLog(log, limits.slowMs)
  const requests = new FlareRequests(meter)
  const times = new CallTimes(meter)
  const slots = new ConnectionSlots({ port: 'client', limit: limits.maxConnections, meter, log })
  const context: CallContext = {
    maxMessageBytes: limits.maxRequestBytes + ENVELOPE_BYTES,
    gate: parts.gate,
    guard: etcdGuard(leaders, meter),
    ended(call, nowMs) {
      slow.ended(call, nowMs)
      requests.ended(call)
      times.ended(call)
    },
    deadlines: new Deadlines<Expiring>(),
    running: new Set<Stoppable>(),
    slots,
    meter,
    log,
  }
  const flare = flareServices(parts.flare, parts.gate)
  const health = healthService(flareChecks(parts.flare, flare), parts.hasSpace)
  const etcd = servicesOf({ ...parts, leaders })
  const offered = [...etcd, ...flare, ...iamServices(parts), health]
  const names = offered.flatMap((methods) => methods.slice(0, 1).map(({ service }) => service))
  const server = new GrpcServer(context, [...offered, reflectionService(names)])
  const options = { ...ETCD_DOOR, maxConcurrentStreams: limits.maxConcurrentStreams }
  const door = new parts.Door(options, (stream) => server.open(stream))
  const listener = await Listener.open({ ...parts, door, slots })
  return {
    port: listener.port,
    connections: () => door.connections(),
    renew: (identity) => listener.renew(identity),
    async close() {
      server.stop()
      await listener.close(GRACE_MS)
    },
  }
}

const servicesOf = (parts: ServiceParts): readonly (readonly Method[])[] => [
  kvService(parts),
  watchService(parts),
  leaseService(parts),
  clusterService(parts),
  maintenanceService(parts),
  authService(parts),
  lockServices(),
]
