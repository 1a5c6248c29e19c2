/**
 * Serves a list of services on one port of one thread: over gRPC, and over the other protocols that
 * they bring.
 */

import type { RequestListener } from 'node:http'
import { assert } from '../base/assert.ts'
import type { Log, Meter } from '../base/ports.ts'
import type { ServerClock } from '../rpc/clock.ts'
import { ConnectionSlots } from '../rpc/connection-slots.ts'
import { CallLatency, SlowLog } from '../rpc/grpc/call-observers.ts'
import { GrpcServer } from '../rpc/grpc/server.ts'
import type { Method } from '../rpc/grpc/service.ts'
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
import { type ClientLimits, ENVELOPE_BYTES } from './limits.ts'
import type { PortGrpcOptions, PortService, Served } from './service.ts'

/** What a port's gRPC server needs. */
export interface PortOptions {
  /** The label of the port in metrics. */
  readonly name: string
  readonly limits: ClientLimits
  readonly clock: ServerClock
  readonly meter: Meter
  readonly log: Log
}

/** A port's services behind their gate, without a listener. */
export interface AssembledPort {
  readonly server: GrpcServer
  readonly slots: ConnectionSlots
  readonly served: readonly Served[]
}

/** `more` returns the gRPC services that describe the others, such as reflection. */
export function assemblePort(
  options: PortOptions,
  gate: Gate,
  services: readonly PortService[],
  more: (served: readonly Served[]) => readonly (readonly Method[])[] = () => [],
): AssembledPort {
  const grpcOptions = grpcOptionsOf(options, gate, services)
  const served = services.map((service) => service.serve(grpcOptions))
  const methods = [...served.flatMap((each) => each.services), ...more(served)]
  return { server: new GrpcServer(grpcOptions, methods), slots: grpcOptions.slots, served }
}

function grpcOptionsOf(
  { name, limits, clock, meter, log }: PortOptions,
  gate: Gate,
  services: readonly PortService[],
): PortGrpcOptions {
  const slowLog = new SlowLog(log, limits)
  const latency = new CallLatency(meter)
  const interceptors = services.flatMap(({ callInterceptor }) => callInterceptor ?? [])
  const observers = services.flatMap(({ onCompleted }) => onCompleted ?? [])
  const waits = services.flatMap(({ isMeantToWait }) => isMeantToWait ?? [])
  assert(interceptors.length <= 1, 'at most one service of a port intercepts calls')
  return {
    maxMessageBytes: limits.maxRequestBytes + ENVELOPE_BYTES,
    maxResponseBytes: limits.maxResponseBytes,
    messageInterceptor: services.reduce((inner, each) => each.wrapGate?.(inner) ?? inner, gate),
    callInterceptor: interceptors[0] ?? (() => undefined),
    onCompleted(call, nowMs) {
      for (const observe of observers) observe(call, nowMs)
      for (const isMeantToWait of waits) if (isMeantToWait(call.method)) return
      slowLog.record(call, nowMs)
      latency.record(call)
    },
    slots: new ConnectionSlots({ port: name, limit: limits.maxConnections, meter, log }),
    clock,
    meter,
    log,
  }
}

export interface ListenOptions {
  readonly host: string
  /** 0 selects a free port; see `OpenPort.port`. */
  readonly port: number
  /**
   * Sets SO_REUSEPORT, so that several threads can listen and the kernel distributes connections.
   */
  readonly reusePort: boolean
  /** Undefined for plaintext. */
  readonly tls: TlsIdentity | undefined
  /** The HTTP/2 implementation. */
  readonly Transport: new (
    options: TransportOptions,
    open: StreamHandler,
  ) => Transport
  readonly limits: ClientLimits
  /** The thread's budget. If absent, the server has its own. */
  readonly memory?: MemoryBudget
  /** Handles the other HTTP/1.1 requests, such as `/health`, `/version` and `/metrics`. */
  readonly httpHandler: RequestListener
}

export interface OpenPort {
  readonly port: number
  /** The number of open HTTP/2 connections on this thread. */
  connections(): number
  /** Counts the connections with a client certificate, by the ID of its CA. */
  connectionsByCa(): Record<string, number>
  /** See `Listener.isAuthority`. */
  isAuthority(id: string): boolean
  /** Replaces the certificates for future connections. */
  renew(identity: TlsIdentity): void
  /** Stops listening, ends calls with UNAVAILABLE, and resolves when all connections are closed. */
  close(): Promise<void>
}

const GRACE_MS = 1_000

/** Rejects with the error of `listen`, such as EADDRINUSE or EACCES. */
export async function openPort(
  options: ListenOptions,
  { server, slots, served }: AssembledPort,
): Promise<OpenPort> {
  const protocols = served.flatMap((each) => each.protocols?.(server) ?? [])
  const gateways = protocols.flatMap((each) => each.gateways ?? [])
  const gatewayOf = (path = '') => gateways.find((each) => each.handles(path))
  const open: StreamHandler = (stream) => {
    for (const protocol of protocols) {
      const taken = protocol.takeStream?.(stream)
      if (taken !== undefined) return taken
    }
    return (gatewayOf(stream.fields[':path']) ?? server).open(stream)
  }
  const { maxConcurrentStreams } = options.limits
  const transport = new options.Transport({ ...TRANSPORT_DEFAULTS, maxConcurrentStreams }, open)
  const gateway = { handles: (path: string) => gatewayOf(path) !== undefined, open }
  const [webSocket] = protocols.flatMap((each) => each.webSocket ?? [])
  const listener = await Listener.open({
    ...options,
    transport,
    gateway,
    slots,
    ...(webSocket && { webSocket }),
  })
  for (const each of served) each.start?.()
  return {
    port: listener.port,
    connections: () => transport.connections(),
    connectionsByCa: () => listener.connectionsByCa(),
    isAuthority: (id) => listener.isAuthority(id),
    renew: (identity) => listener.renew(identity),
    async close() {
      server.stop()
      for (const each of [...served, ...protocols]) each.stop?.()
      await listener.close(GRACE_MS)
    },
  }
}
