/**
 * What the client port and the users' port share: a listener that carries the calls of a gRPC server, with
 * the actors' batches, HTTP API and WebSocket in front of it.
 */

import type { RequestListener } from 'node:http'
import type { Log, Meter } from '../base/ports.ts'
import type { Tracer } from '../base/tracer.ts'
import { MAX_INPUT_BYTES } from '../core/durable/limits.ts'
import { ConnectionSlots } from '../rpc/connection-slots.ts'
import { CallLatency, SlowLog } from '../rpc/grpc/call-observers.ts'
import type { CallInterceptor } from '../rpc/grpc/interceptor.ts'
import type { GrpcServer, GrpcServerOptions } from '../rpc/grpc/server.ts'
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
import { BATCH_PATH, CallBatch } from './durable/call-batch.ts'
import type { ActorServiceDeps } from './durable/service.ts'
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

type PortGrpcOptions = GrpcServerOptions & { readonly slots: ConnectionSlots }

export function grpcOptionsOf(
  { limits, meter, log }: ActorServerOptions,
  { port, gate, callInterceptor = () => undefined, onCompleted }: PortRules,
): PortGrpcOptions {
  const slowLog = new SlowLog(log, limits.slowMs)
  const latency = new CallLatency(meter)
  return {
    maxMessageBytes: limits.maxRequestBytes + ENVELOPE_BYTES,
    maxResponseBytes: limits.maxResponseBytes,
    messageInterceptor: gate,
    callInterceptor,
    onCompleted(call, nowMs) {
      slowLog.record(call, nowMs)
      onCompleted?.(call, nowMs)
      latency.record(call)
    },
    slots: new ConnectionSlots({ port, limit: limits.maxConnections, meter, log }),
    meter,
    log,
  }
}

interface Served {
  readonly server: GrpcServer
  /** Those of `server`. */
  readonly grpcOptions: PortGrpcOptions
  /** Requests need no credentials. */
  readonly isOpen: boolean
  /** Besides that of the actors. */
  readonly gateways: readonly JsonGateway[]
}

const GRACE_MS = 1_000

/** Rejects with the error of `listen`, such as EADDRINUSE or EACCES. */
export async function openActorServer(
  deps: ActorServerOptions,
  served: Served,
): Promise<ActorServer> {
  const { limits, meter } = deps
  const { server, grpcOptions, isOpen } = served
  const { slots } = grpcOptions
  const options = { ...TRANSPORT_DEFAULTS, maxConcurrentStreams: limits.maxConcurrentStreams }
  const gateways = [...served.gateways, actorGateway(deps, served)]
  const gatewayOf = (path = '') => gateways.find((each) => each.handles(path))
  const open: StreamHandler = (stream) => {
    const path = stream.fields[':path']
    if (path === BATCH_PATH) return new CallBatch(server, stream)
    return (gatewayOf(path) ?? server).open(stream)
  }
  const transport = new deps.Transport(options, open)
  const gateway = { handles: (path: string) => gatewayOf(path) !== undefined, open }
  const sockets = new SocketServer({
    ...{ server, slots, meter, allowedOrigins: deps.allowedOrigins, isOpen },
    gate: grpcOptions.messageInterceptor,
    router: deps.actors.durable,
  })
  const webSocket = { path: '/v1/socket', accept: sockets.accept.bind(sockets) }
  const listener = await Listener.open({ ...deps, transport, gateway, webSocket, slots })
  return {
    port: listener.port,
    connections: () => transport.connections(),
    renew: (identity) => listener.renew(identity),
    async close() {
      server.stop()
      sockets.close()
      await listener.close(GRACE_MS)
    },
  }
}

/** It has only the routes whose method the server has. */
function actorGateway(deps: ActorServerOptions, { server, isOpen }: Served): JsonGateway {
  const { actors, allowedOrigins, log } = deps
  return new JsonGateway({
    prefix: /^\/v1\//,
    async load() {
      const { actorHttpApi } = await import('./durable/http/routes.ts')
      const api = actorHttpApi({ allowedOrigins, isOpen, catalog: actors.catalog })
      return { ...api, routes: api.routes.filter(({ rpc }) => server.has(`/${rpc}`)) }
    },
    maxJsonBytes: MAX_INPUT_BYTES,
    open: (stream) => server.open(stream),
    identify: (call) => server.identify(call),
    log,
  })
}
