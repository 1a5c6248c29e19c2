/**
 * The endpoints of one cluster: calls go to one of them, and on to the next when it fails. Reads are tried
 * again; a write only while it is certain that nobody has done it, or where the cluster knows it again. Of a write
 * that fails after a try that was not answered it is open whether it was done.
 */

import { createSecureContext } from 'node:tls'
import {
  type ChannelCredentials,
  Client,
  type ClientReadableStream,
  connectivityState,
  credentials,
  InterceptingCall,
  type Interceptor,
  Metadata,
  type ServiceError,
  status,
} from '@grpc/grpc-js'
import { type Encoder, encodeMessage } from '../wire/protobuf.ts'
import { CallFailed, failureOf } from './failure.ts'

/** A method of a generated service definition. */
export interface UnaryMethod<Request, Response> {
  readonly name: string
  readonly requestType: Encoder<Request>
  readonly responseType: { decode(bytes: Uint8Array): Response }
}

/** Where a call had better go, and what it says and hears beside its message. */
export interface Heading {
  /** The first try goes to this endpoint, should it be connected. */
  readonly first: string | undefined
  readonly fields: Readonly<Record<string, string>>
  hears(fields: Metadata): void
  /** The first one did not answer. */
  lost(): void
}

export interface CallOptions {
  /** Milliseconds for the call with all its tries. */
  readonly timeoutMs?: number
  /** Milliseconds after which a repeatable call goes to the next endpoint, should this one hang; never, if not given. */
  readonly tryMs?: number
  /** Only this endpoint, no other. */
  readonly endpoint?: string
  readonly heading?: Heading | undefined
}

export interface WriteOptions extends CallOptions {
  /** Harmless twice: may go again although an answer was lost. */
  readonly repeatable?: boolean
}

export interface Written<Response> {
  readonly response: Response
  /** An earlier try was not answered: should this answer refuse, that one may have been done all the same. */
  readonly lost: boolean
}

interface Call<Request, Response> {
  readonly path: string
  readonly method: UnaryMethod<Request, Response>
  readonly request: Request
  readonly repeatable: boolean
  readonly options: CallOptions
}

/** Certificates as PEM: what `--cacert`, `--cert` and `--key` name for etcdctl. */
export interface ClientTls {
  /** Who must have signed the servers' certificates; those that Node trusts, if not given. */
  readonly ca?: string | undefined
  /** The client's own, for servers that ask for one. */
  readonly cert?: string | undefined
  readonly key?: string | undefined
}

/** How all tries ended. `lost`: one before the last was not answered. */
type Tried<Response> =
  | { readonly response: Response; readonly lost: boolean; readonly failure: undefined }
  | { readonly lost: boolean; readonly failure: CallFailed }

export interface AnswerStream<Response> {
  readonly stream: ClientReadableStream<Response>
  /** The next call goes to another endpoint. */
  leave(): void
  failure(error: ServiceError): CallFailed
}

interface Connection {
  readonly endpoint: string
  readonly client: Client
}

/** A credential, or a function that returns the current one. It is called before every call and stream. */
export type TokenSource = string | (() => Promise<string>)

export interface EndpointsOptions {
  /** `host:port`, `http://` or `https://` before it. */
  readonly endpoints: readonly string[]
  readonly tls: ClientTls | undefined
  readonly token?: TokenSource | undefined
  readonly timeoutMs: number
}

const BACKOFF_MS = 25
/** With less time left, another try would only hide why the last one failed. */
const LEAST_LEFT_MS = 250
const UNLIMITED = {
  'grpc.max_receive_message_length': -1,
  'grpc.max_send_message_length': -1,
  'grpc.initial_reconnect_backoff_ms': 100,
  'grpc.max_reconnect_backoff_ms': 1_000,
  // Two clients of one process share no connection, so that closing one does not disturb the other.
  'grpc.use_local_subchannel_pool': 1,
}

export class Endpoints {
  readonly #options: EndpointsOptions
  readonly #clients: readonly Connection[]
  #current = 0

  constructor(options: EndpointsOptions) {
    if (options.endpoints.length === 0) throw new Error('a client needs at least one endpoint')
    this.#options = options
    const { token } = options
    const settings = !token ? UNLIMITED : { ...UNLIMITED, interceptors: [showing(token)] }
    this.#clients = options.endpoints.map((given) => {
      const [scheme, endpoint] = given.includes('://')
        ? given.replace(/\/$/, '').split('://')
        : ['', given]
      const secure = scheme === '' ? options.tls !== undefined : scheme === 'https'
      const how = secure ? secureBy(options.tls) : credentials.createInsecure()
      return {
        endpoint: endpoint as string,
        client: new Client(endpoint as string, how, settings),
      }
    })
  }

  get names(): readonly string[] {
    return this.#clients.map(({ endpoint }) => endpoint)
  }

  /** The endpoint that the next call goes to, and its channel, for streams. */
  current(): Connection {
    return this.#clients[this.#current] as Connection
  }

  rotate(): void {
    this.#current = (this.#current + 1) % this.#clients.length
  }

  /** Many answers to one request, by the endpoint in use. */
  stream<Request, Response>(
    service: string,
    method: UnaryMethod<Request, Response>,
    request: Request,
  ): AnswerStream<Response> {
    const at = this.current()
    const stream = at.client.makeServerStreamRequest(
      `/${service}/${method.name}`,
      (bytes: Buffer) => bytes,
      (bytes: Buffer) => method.responseType.decode(bytes),
      encoded(at, method, request),
    )
    const leave = (): void => {
      if (at === this.current()) this.rotate()
    }
    return { stream, leave, failure: (error) => failureOf(at.endpoint, error) }
  }

  /** Tries endpoint after endpoint until the deadline. Rejects with `CallFailed`. */
  async read<Request, Response>(
    service: string,
    method: UnaryMethod<Request, Response>,
    request: Request,
    options: CallOptions = {},
  ): Promise<Response> {
    const path = pathOf(service, method)
    const tried = await this.#try({ path, method, request, repeatable: true, options })
    if (tried.failure !== undefined) throw tried.failure
    return tried.response
  }

  /** Sends to an endpoint that is connected; again only if it said that it did nothing, or if it is repeatable. */
  async write<Request, Response>(
    service: string,
    method: UnaryMethod<Request, Response>,
    request: Request,
    { repeatable = false, ...options }: WriteOptions = {},
  ): Promise<Written<Response>> {
    const path = pathOf(service, method)
    const tried = await this.#try({ path, method, request, repeatable, options })
    const { lost, failure } = tried
    if (failure !== undefined) throw lost ? failure.afterLost() : failure
    return { response: tried.response, lost }
  }

  close(): void {
    for (const { client } of this.#clients) client.close()
  }

  async #try<Request, Response>(call: Call<Request, Response>): Promise<Tried<Response>> {
    const { repeatable, options } = call
    const { endpoint, heading } = options
    const deadline = Date.now() + (options.timeoutMs ?? this.#options.timeoutMs)
    let better = endpoint === undefined ? this.#better(heading?.first) : undefined
    for (let lost = false; ; better = undefined) {
      const at = better ?? this.#pick(endpoint)
      try {
        await connected(at, deadline)
        const tryMs = repeatable ? (options.tryMs ?? Infinity) : Infinity
        const until = Math.min(deadline, Date.now() + tryMs)
        return { response: await unary(at, call, until), lost, failure: undefined }
      } catch (error) {
        if (!(error instanceof CallFailed)) throw error
        if (better !== undefined && LOST.has(error.code)) heading?.lost()
        if (!this.#again(error, repeatable, deadline)) return { lost, failure: error }
        lost ||= error.outcome === 'unknown'
        // Of many calls that fail together, the first goes on to the next endpoint and takes the others along.
        if (endpoint === undefined && at === this.current()) this.rotate()
        await new Promise((resolve) => setTimeout(resolve, BACKOFF_MS))
      }
    }
  }

  #again(error: CallFailed, repeatable: boolean, deadline: number): boolean {
    if (Date.now() + LEAST_LEFT_MS >= deadline) return false
    if (error.outcome === 'not-done') return true
    return repeatable && (LOST.has(error.code) || error.isUndetermined)
  }

  /** One that is being connected is not waited for. */
  #better(endpoint: string | undefined): Connection | undefined {
    const found = this.#clients.find((one) => one.endpoint === endpoint)
    const state = found?.client.getChannel().getConnectivityState(true)
    return state === connectivityState.READY ? found : undefined
  }

  #pick(endpoint: string | undefined): Connection {
    if (endpoint === undefined) return this.current()
    const found = this.#clients.find((one) => one.endpoint === endpoint)
    if (!found) throw new Error(`${endpoint} is none of this client's endpoints`)
    return found
  }
}

const pathOf = (service: string, { name }: { readonly name: string }): string =>
  `/${service}/${name}`

/** With every call, streams too. */
const showing =
  (token: TokenSource): Interceptor =>
  (options, next) =>
    new InterceptingCall(next(options), {
      start(metadata, listener, start) {
        const send = (current: string): void => {
          metadata.set('authorization', `Bearer ${current}`)
          start(metadata, listener)
        }
        if (typeof token === 'string') return send(token)
        token()
          .then(send)
          .catch((error: unknown) => {
            const details = `no token is available: ${error instanceof Error ? error.message : error}`
            listener.onReceiveStatus({ code: status.UNAUTHENTICATED, details, metadata })
          })
      },
    })

function secureBy({ ca, cert, key }: ClientTls = {}): ChannelCredentials {
  // An intermediate CA is a trust anchor too, as for etcdctl.
  const trust = ca ? { ca, allowPartialTrustChain: true } : {}
  return credentials.createFromSecureContext(createSecureContext({ ...trust, cert, key }))
}

/** After these a repeatable call goes again, while there is time. */
const LOST = new Set<number>([status.UNAVAILABLE, status.DEADLINE_EXCEEDED])

const CONNECT_MS = 1_000

/** A write that leaves only over a standing connection was certainly not sent when there is none. */
function connected(at: Connection, deadline: number): Promise<void> {
  return new Promise((resolve, reject) => {
    const until = Math.min(deadline, Date.now() + CONNECT_MS)
    at.client.waitForReady(until, (error) => {
      if (!error) return resolve()
      const text = `no connection to ${at.endpoint} within ${CONNECT_MS} ms`
      reject(new CallFailed(at.endpoint, status.UNAVAILABLE, text, 'not-done'))
    })
  })
}

/** Left to gRPC, a failure here would be INTERNAL, after which a write counts as possibly done. */
function encoded<Request>(
  at: Connection,
  method: UnaryMethod<Request, unknown>,
  request: Request,
): Buffer {
  try {
    return Buffer.from(encodeMessage(method.requestType, request))
  } catch (error) {
    const text = `the ${method.name} request is invalid: ${(error as Error).message}`
    throw new CallFailed(at.endpoint, status.INVALID_ARGUMENT, text, 'refused')
  }
}

function unary<Request, Response>(
  at: Connection,
  { path, method, request, options }: Call<Request, Response>,
  deadline: number,
): Promise<Response> {
  const { heading } = options
  const metadata = new Metadata()
  for (const [name, value] of Object.entries(heading?.fields ?? {})) metadata.set(name, value)
  return new Promise((resolve, reject) => {
    const call = at.client.makeUnaryRequest(
      path,
      (bytes: Buffer) => bytes,
      (bytes: Buffer) => method.responseType.decode(bytes),
      encoded(at, method, request),
      metadata,
      { deadline },
      (error: ServiceError | null, response?: Response) => {
        if (error) reject(failureOf(at.endpoint, error))
        else resolve(response as Response)
      },
    )
    if (heading !== undefined) call.on('metadata', (fields: Metadata) => heading.hears(fields))
  })
}
