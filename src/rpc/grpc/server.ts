/**
 * The gRPC server: maps each HTTP/2 stream to a method and starts a call. Invalid requests are
 * rejected with the same messages as in grpc-go.
 */

import {
  DISCARD,
  type HeaderFields,
  type StreamReceiver,
  type TransportStream,
} from '../transport.ts'
import { type CallContext, countHandled, countStarted, ServerStream, UnaryCall } from './calls.ts'
import { Deadlines, parseTimeout } from './deadlines.ts'
import type { Method } from './service.ts'
import { Code, Status } from './status.ts'

const ENCODINGS = new Set([undefined, 'identity', 'gzip'])
const NOT_POST: HeaderFields = { ':status': '405', 'content-type': 'text/plain' }
const NOT_GRPC: HeaderFields = { ':status': '415', 'content-type': 'text/plain' }

export type GrpcServerOptions = Omit<
  CallContext,
  'deadlines' | 'openStreams' | 'responseMemory'
> & {
  /** Bounds the large unary responses that are being built or sent. Default: no limit. */
  readonly maxResponseBytes?: number
}

export class GrpcServer {
  readonly #context: CallContext
  readonly #methods = new Map<string, Method>()
  readonly #services = new Set<string>()

  constructor(options: GrpcServerOptions, services: readonly (readonly Method[])[]) {
    const freeBytes = options.maxResponseBytes ?? Number.POSITIVE_INFINITY
    this.#context = {
      ...options,
      responseMemory: { freeBytes, sending: new Map() },
      deadlines: new Deadlines(options.clock),
      openStreams: new Set(),
    }
    for (const method of services.flat()) {
      this.#methods.set(`/${method.service}/${method.name}`, method)
      this.#services.add(method.service)
    }
  }

  /** `path` is `/SERVICE/METHOD`. */
  has(path: string): boolean {
    return this.#methods.has(path)
  }

  open(stream: TransportStream): StreamReceiver {
    const { fields } = stream
    const method = this.#methods.get(fields[':path'] as string)
    const httpError = checkHttpRequest(fields)
    if (httpError) return reject(stream, httpError)
    if (!method) return reject(stream, this.#unknownMethod(fields[':path'] ?? '').trailersOnly())
    countStarted(this.#context, method)
    const status =
      checkGrpcHeaders(fields) ?? (method.run.type === 'absent' ? method.run.status : undefined)
    if (status) {
      countHandled(this.#context, method, status.code)
      return reject(stream, status.trailersOnly())
    }
    this.identify(stream)
    return this.#startCall(method, stream)
  }

  /** Protects the first request of an authenticated client from eviction while it arrives. */
  identify(call: Pick<TransportStream, 'fields' | 'peer'>): void {
    const { account } = call.peer
    if (account?.isTrusted === false && account.budget.isScarce) {
      this.#context.messageInterceptor.identify?.(call)
    }
  }

  /** Ends streaming calls with UNAVAILABLE. Unary calls in flight still complete. */
  stop(): void {
    for (const call of [...this.#context.openStreams]) call.stop()
  }

  #startCall(method: Method, stream: TransportStream): StreamReceiver {
    const timeout = stream.fields['grpc-timeout']
    const timeoutMs = timeout === undefined ? undefined : parseTimeout(timeout)
    if (method.run.type === 'unary') {
      return new UnaryCall(this.#context, method, method.run.handler, stream, timeoutMs)
    }
    const call = new ServerStream(this.#context, method, stream, timeoutMs)
    if (method.run.type === 'streaming') call.start(method.run.handler)
    return call
  }

  #unknownMethod(path: string): Status {
    const slash = path.lastIndexOf('/')
    if (!path.startsWith('/') || slash <= 0) {
      return new Status(Code.UNIMPLEMENTED, `malformed method name: ${JSON.stringify(path)}`)
    }
    const service = path.slice(1, slash)
    const name = path.slice(slash + 1)
    return this.#services.has(service)
      ? new Status(Code.UNIMPLEMENTED, `unknown method ${name} for service ${service}`)
      : new Status(Code.UNIMPLEMENTED, `unknown service ${service}`)
  }
}

function reject(stream: TransportStream, response: HeaderFields): StreamReceiver {
  stream.sendTrailersOnly(response)
  return DISCARD
}

/** The HTTP response to a request that is not gRPC. */
export function checkHttpRequest(fields: HeaderFields): HeaderFields | undefined {
  if (fields[':method'] !== 'POST') return NOT_POST
  const type = fields['content-type']
  if (type === 'application/grpc') return undefined
  return type !== undefined && /^application\/grpc[+;]/.test(type) ? undefined : NOT_GRPC
}

/** Rejects an unsupported encoding or a malformed timeout. */
function checkGrpcHeaders(fields: HeaderFields): Status | undefined {
  const encoding = fields['grpc-encoding']
  if (!ENCODINGS.has(encoding)) {
    return new Status(
      Code.UNIMPLEMENTED,
      `grpc: Decompressor is not installed for grpc-encoding ${JSON.stringify(encoding)}`,
    )
  }
  const timeout = fields['grpc-timeout']
  if (timeout !== undefined && parseTimeout(timeout) === undefined) {
    return new Status(Code.INTERNAL, `malformed grpc-timeout: ${timeout}`)
  }
  return undefined
}
