/**
 * Sets up the service for durable actors on one port, with a listener that serves it over gRPC, HTTP and WebSocket.
 * Both the client port (`server.ts`) and the port for end users (`users-server.ts`) are built on this file.
 */

import type { RequestListener } from 'node:http'
import type { Log, Meter } from '../base/ports.ts'
import type { Tracer } from '../base/tracer.ts'
import type { RequestName } from '../core/durable/operations.ts'
import type { ServerClock } from '../rpc/clock.ts'
import { ConnectionSlots } from '../rpc/connection-slots.ts'
import { CallLatency, SlowLog } from '../rpc/grpc/call-observers.ts'
import type { CallInterceptor } from '../rpc/grpc/interceptor.ts'
import type { GrpcServer, GrpcServerOptions } from '../rpc/grpc/server.ts'
import { checkHttpRequest } from '../rpc/grpc/server.ts'
import type { Method } from '../rpc/grpc/service.ts'
import type { JsonGateway } from '../rpc/json/gateway.ts'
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
import type { Catalog } from './durable/catalog.ts'
import type { PauseService } from './durable/contracts.ts'
import { BATCH_PATH, CallBatch } from './durable/grpc/call-batch.ts'
import { actorMethods } from './durable/grpc/methods.ts'
import { HttpApi } from './durable/http/server.ts'
import { ActorPort, methodOf } from './durable/port.ts'
import type { ProjectAccess } from './durable/project-access.ts'
import type { DurableRouter } from './durable/router.ts'
import { ActorService } from './durable/service.ts'
import { SessionSigner } from './durable/session-signer.ts'
import { SocketServer } from './durable/socket/server.ts'
import { type ClientLimits, ENVELOPE_BYTES } from './limits.ts'

export interface ActorServerOptions {
  readonly host: string
  /** 0 selects a free port; see `ActorServer.port`. */
  readonly port: number
  /**
   * Sets SO_REUSEPORT, so that several threads can listen and the kernel distributes connections.
   */
  readonly reusePort: boolean
  /** Undefined for plaintext. */
  readonly tls: TlsIdentity | undefined
  readonly actors: ActorServiceDeps
  readonly tracer?: Tracer | undefined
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
  readonly clock: ServerClock
  readonly meter: Meter
  readonly log: Log
  /** Handles the other HTTP/1.1 requests, such as `/health`, `/version` and `/metrics`. */
  readonly httpHandler: RequestListener
}

export interface ActorServer {
  readonly port: number
  /** The number of open HTTP/2 connections on this thread. */
  connections(): number
  /** Replaces the certificates for future connections. */
  renew(identity: TlsIdentity): void
  /** Stops listening, ends calls with UNAVAILABLE, and resolves when all connections are closed. */
  close(): Promise<void>
}

interface PortRules {
  readonly port: 'client' | 'users'
  readonly gate: Gate
  readonly callInterceptor?: CallInterceptor
  readonly onCompleted?: GrpcServerOptions['onCompleted']
}

const POLL = methodOf('poll').name

type PortGrpcOptions = GrpcServerOptions & { readonly slots: ConnectionSlots }

export function grpcOptionsOf(
  { limits, clock, meter, log }: Pick<ActorServerOptions, 'limits' | 'clock' | 'meter' | 'log'>,
  { port, gate, callInterceptor = () => undefined, onCompleted }: PortRules,
): PortGrpcOptions {
  const slowLog = new SlowLog(log, limits)
  const latency = new CallLatency(meter)
  return {
    maxMessageBytes: limits.maxRequestBytes + ENVELOPE_BYTES,
    maxResponseBytes: limits.maxResponseBytes,
    messageInterceptor: gate,
    callInterceptor,
    onCompleted(call, nowMs) {
      onCompleted?.(call, nowMs)
      // A poll is meant to wait.
      if (call.method.name === POLL) return
      slowLog.record(call, nowMs)
      latency.record(call)
    },
    slots: new ConnectionSlots({ port, limit: limits.maxConnections, meter, log }),
    clock,
    meter,
    log,
  }
}

export interface ActorServiceDeps {
  /** Undefined if FlareDB is disabled. */
  readonly durable: DurableRouter | undefined
  readonly catalog: Catalog
  /** The cluster secrets, the current one first. */
  readonly secrets: readonly string[]
}

/** `projects` is undefined with `access: open`. */
export function actorService(
  { actors, meter, tracer }: Pick<ActorServerOptions, 'actors' | 'meter' | 'tracer'>,
  grpcOptions: PortGrpcOptions,
  projects: ProjectAccess | undefined,
  pauses?: PauseService,
): { readonly port: ActorPort; readonly methods: readonly Method[] } {
  const { durable, catalog, secrets } = actors
  const sessions = new SessionSigner(secrets)
  const kinds = () => catalog.current.kinds
  const service = new ActorService({
    router: durable,
    sessions,
    kinds,
    projects,
    pauses,
    meter,
    tracer,
  })
  const port = new ActorPort({ ...grpcOptions, service, projects })
  publishKinds(catalog, meter)
  return { port, methods: actorMethods({ service, port, durable, catalog, projects }) }
}

function publishKinds(catalog: Catalog, meter: Meter): void {
  const publish = (kind: string, value: number): void => {
    meter.gauge(`plasma_actor_kind_info{kind="${kind}",type="durable"}`, value)
    // Prometheus's increase() would miss the first one.
    meter.count(`plasma_actor_dead_letters_total{kind="${kind}"}`, 0)
    meter.count(`plasma_actor_reported_errors_total{kind="${kind}"}`, 0)
  }
  catalog.onChange = (before) => {
    for (const kind of before.kinds.keys()) publish(kind, 0)
    for (const kind of catalog.current.kinds.keys()) publish(kind, 1)
  }
  catalog.onChange(catalog.current)
}

interface Served {
  readonly port: ActorPort
  readonly server: GrpcServer
  /** Those of `server`. */
  readonly grpcOptions: PortGrpcOptions
  /** Requests need no credentials. */
  readonly isOpen: boolean
  readonly gateways: readonly JsonGateway[]
}

const GRACE_MS = 1_000

/** Rejects with the error of `listen`, such as EADDRINUSE or EACCES. */
export async function openActorServer(
  deps: ActorServerOptions,
  served: Served,
): Promise<ActorServer> {
  const { limits, meter } = deps
  const { server, port, grpcOptions, isOpen } = served
  const { slots } = grpcOptions
  const options = { ...TRANSPORT_DEFAULTS, maxConcurrentStreams: limits.maxConcurrentStreams }
  const origins = { allowedOrigins: deps.allowedOrigins, isOpen }
  const serves = (name: RequestName) =>
    server.has(`/${methodOf(name).service}/${methodOf(name).name}`)
  const http = new HttpApi({ ...origins, port, catalog: deps.actors.catalog, serves })
  const gateways = [...served.gateways, http]
  const gatewayOf = (path = '') => gateways.find((each) => each.handles(path))
  const open: StreamHandler = (stream) => {
    const path = stream.fields[':path']
    const isBatch = path === BATCH_PATH && checkHttpRequest(stream.fields) === undefined
    const gateway = gatewayOf(path)
    if (isBatch || gateway === http) server.identify(stream)
    return isBatch ? new CallBatch(port, stream) : (gateway ?? server).open(stream)
  }
  const transport = new deps.Transport(options, open)
  const gateway = { handles: (path: string) => gatewayOf(path) !== undefined, open }
  const sockets = new SocketServer({ ...origins, port, slots, meter })
  const webSocket = { path: '/v1/socket', accept: sockets.accept.bind(sockets) }
  const listener = await Listener.open({ ...deps, transport, gateway, webSocket, slots })
  return {
    port: listener.port,
    connections: () => transport.connections(),
    renew: (identity) => listener.renew(identity),
    async close() {
      server.stop()
      port.stop()
      sockets.close()
      await listener.close(GRACE_MS)
    },
  }
}
