/**
 * The gRPC connections to a cluster, with failover and retries. Reads are always retried. A write
 * is retried only if it certainly was not applied, or if it is idempotent.
 */

import {
  type ClientDuplexStream,
  type ClientReadableStream,
  InterceptingCall,
  type Interceptor,
  Metadata,
  type ServiceError,
  status,
} from '@grpc/grpc-js'
import { deepCopy } from '../base/deep-copy.ts'
import { PROOF_FIELD } from '../formats/local-proof.ts'
import { AuthDefinition } from '../rpc/proto/etcdserverpb/auth.ts'
import { type Encoder, encodeMessage } from '../rpc/protobuf.ts'
import { Connection } from './connection.ts'
import { CallFailed, failureOf } from './failure.ts'
import type { ClientTls } from './handshake.ts'
import { answerChallenge } from './local-proof.ts'
import { PasswordLogin, type UserCredentials } from './password-login.ts'

export type { ClientTls }

/** A method of a generated service definition. */
export interface UnaryMethod<Request, Response> {
  readonly name: string
  readonly requestType: Encoder<Request>
  readonly responseType: { decode(bytes: Uint8Array): Response }
}

/** Routes a request to a preferred endpoint, and exchanges routing metadata. @internal */
export interface RouteHint {
  /** The endpoint for the first attempt, if it is connected. */
  readonly preferred: string | undefined
  readonly fields: Readonly<Record<string, string>>
  onMetadata(fields: Metadata): void
  /** Called if the preferred endpoint does not respond. */
  onUnreachable(): void
}

/** A credential that one call uses instead of the client's own, for example to act on behalf of a user. */
export interface CredentialOptions {
  /**
   * An access token or API key for this call alone. It replaces the client's token, login or
   * certificate. If it is empty or invalid, the call fails with `UNAUTHENTICATED`.
   */
  readonly token: string
}

/** The options of one request to the cluster, such as its timeout, its credential and whether it is retried. */
export interface CallOptions {
  readonly credential?: CredentialOptions | undefined
  /** The timeout for the request, including retries. */
  readonly timeoutMs?: number
  /** The timeout per attempt of an idempotent request, after which it fails over. Default: none. */
  readonly tryMs?: number
  /** If false, the first failure ends the request. Default: true. */
  readonly retry?: boolean
  /** Sends the request to this endpoint only. */
  readonly endpoint?: string
  /** @internal */
  readonly route?: RouteHint | undefined
  /** Additional metadata. */
  readonly fields?: Readonly<Record<string, string>>
}

export interface WriteOptions extends CallOptions {
  /** Whether the write may be retried after a lost response. */
  readonly repeatable?: boolean
}

export interface WriteResult<Response> {
  readonly response: Response
  /**
   * An earlier attempt got no response, so it may have been applied even if this response is a
   * rejection.
   */
  readonly maybeApplied: boolean
}

/** A request with its options. It shares no memory with the caller, who may change its arguments between two attempts. */
interface Call<Response> {
  readonly path: string
  readonly responseType: UnaryMethod<unknown, Response>['responseType']
  readonly encoded: Buffer
  readonly repeatable: boolean
  readonly options: CallOptions
}

/** The result of the last attempt, and whether an earlier one got no response. */
type AttemptResult<Response> =
  | { readonly response: Response; readonly maybeApplied: boolean; readonly failure: undefined }
  | { readonly maybeApplied: boolean; readonly failure: CallFailed }

/** @internal */
export interface ResponseStream<Response, Stream = ClientReadableStream<Response>> {
  readonly stream: Stream
  readonly endpoint: string
  /** Moves later requests to another endpoint. */
  failOver(): void
  failure(error: ServiceError): CallFailed
}

/** A stream delivered nothing for too long. */
export class StreamSilent extends Error {}

/**
 * Yields the responses of a stream, and cancels it at the end. Throws `StreamSilent` after waiting
 * `idleMs` for one, and otherwise gRPC's errors.
 * @internal
 */
export async function* responsesOf<Response>(
  stream: ClientReadableStream<Response>,
  idleMs: number,
): AsyncGenerator<Response, void, void> {
  let isSilent = false
  const startTimer = () =>
    setTimeout(() => {
      isSilent = true
      stream.cancel()
    }, idleMs)
  let timer = startTimer()
  try {
    for await (const response of stream) {
      clearTimeout(timer)
      yield response
      timer = startTimer()
    }
  } catch (error) {
    throw isSilent ? new StreamSilent() : error
  } finally {
    clearTimeout(timer)
    // Cancelling reports an error, which nothing waits for any more.
    stream.on('error', () => {}).cancel()
  }
}

/**
 * A token or API key, or a function that returns the current one. The function is called before every request.
 * Concurrent calls to actors may share one request.
 */
export type TokenSource = string | (() => Promise<string>)

export interface EndpointsOptions {
  /** `host:port`, optionally prefixed with `http://` or `https://`. */
  readonly endpoints: readonly string[]
  readonly tls: ClientTls | undefined
  readonly token?: TokenSource | undefined
  /** Takes precedence over `token`. */
  readonly user?: UserCredentials | undefined
  readonly timeoutMs: number
}

const BACKOFF_MS = 25
/** With less time left, another attempt would only hide why the last one failed. */
const MIN_RETRY_BUDGET_MS = 250
/** On a slow link, sending a larger request looks like silence. */
const MAX_ABANDONED_BYTES = 64 * 1024
/** Each node and each of its threads has its own, so a call that fails over gets another. */
const MAX_CHALLENGES = 4

export class Endpoints {
  readonly #options: EndpointsOptions
  readonly #clients: readonly Connection[]
  readonly #login: PasswordLogin | undefined
  /** Adds the credential, if there is one. */
  readonly #interceptors: readonly Interceptor[]
  readonly #closeListeners = new Set<() => void>()
  /** The answer to each endpoint's last challenge. No other endpoint may see it. */
  readonly #proofs = new Map<string, string>()
  #current = 0
  #isClosed = false

  constructor(options: EndpointsOptions) {
    if (options.endpoints.length === 0) throw new Error('a client needs at least one endpoint')
    options = deepCopy(options)
    this.#options = options
    const { token, user } = options
    const { fullName, methods } = AuthDefinition
    const login =
      user &&
      new PasswordLogin((fields) => this.read(fullName, methods.authenticate, user, { fields }))
    this.#login = login
    const interceptor = login?.interceptor ?? (token && bearerInterceptor(token))
    this.#interceptors = interceptor ? [interceptor] : []
    this.#clients = options.endpoints.map((given) => {
      const [scheme, endpoint] = given.includes('://')
        ? given.replace(/\/$/, '').split('://')
        : ['', given]
      const secure = scheme === '' ? options.tls !== undefined : scheme === 'https'
      return new Connection(endpoint as string, secure ? (options.tls ?? {}) : undefined)
    })
  }

  get names(): readonly string[] {
    return this.#clients.map(({ endpoint }) => endpoint)
  }

  get isClosed(): boolean {
    return this.#isClosed
  }

  /** The connection that the next request uses. @internal */
  current(): Connection {
    return this.#clients[this.#current] as Connection
  }

  rotate(): void {
    this.#current = (this.#current + 1) % this.#clients.length
  }

  /**
   * Returns a function that tells whether logging in again may fix a request's failure. Create the function before the
   * request. It returns true at most once.
   */
  loginCheck(): (failure: CallFailed) => boolean {
    const before = this.#login?.rejections
    let hasRetried = false
    return ({ outcome }) => {
      if (hasRetried || outcome !== 'refused' || this.#login?.rejections === before) return false
      hasRetried = true
      return true
    }
  }

  /**
   * Returns a function that answers a local node's challenge to prove access to its key. The function returns true if
   * the failure was such a challenge, and the request can now be retried. Create one for each request.
   */
  challengeCheck(): (failure: CallFailed) => boolean {
    let challenges = 0
    return (failure) => {
      const proof = answerChallenge(failure)
      if (proof === undefined || ++challenges > MAX_CHALLENGES) return false
      this.#proofs.set(failure.endpoint, proof)
      return true
    }
  }

  /** Opens a server stream on the current endpoint. @internal */
  stream<Request, Response>(
    service: string,
    method: UnaryMethod<Request, Response>,
    request: Request,
    metadata = new Metadata(),
  ): ResponseStream<Response> {
    const connection = this.current()
    const { client, interceptors } = this.#prepare(connection, true)
    const stream = client.makeServerStreamRequest(
      pathOf(service, method),
      (bytes: Buffer) => bytes,
      (bytes: Buffer) => method.responseType.decode(bytes),
      encodeRequest(connection, method, request),
      this.#withProof(connection, metadata),
      { interceptors },
    )
    return this.#streamOn(connection, stream)
  }

  /** Opens a bidirectional stream on the current endpoint. @internal */
  duplex<Request, Response>(
    service: string,
    method: UnaryMethod<Request, Response>,
  ): ResponseStream<Response, ClientDuplexStream<Request, Response>> {
    const connection = this.current()
    const { client, interceptors } = this.#prepare(connection, true)
    const stream = client.makeBidiStreamRequest(
      pathOf(service, method),
      (request: Request) => Buffer.from(encodeMessage(method.requestType, request)),
      (bytes: Buffer) => method.responseType.decode(bytes),
      { interceptors },
    )
    return this.#streamOn(connection, stream)
  }

  /** Retries across endpoints until the deadline. Rejects with `CallFailed`. */
  async read<Request, Response>(
    service: string,
    method: UnaryMethod<Request, Response>,
    request: Request,
    options: CallOptions = {},
  ): Promise<Response> {
    const call = this.#callOf(service, method, request, true, options)
    const result = await this.#callWithRetries(call)
    if (result.failure !== undefined) throw result.failure
    return result.response
  }

  /**
   * Retries only if the write certainly was not applied, or is `repeatable`. Rejects with
   * `CallFailed`.
   */
  async write<Request, Response>(
    service: string,
    method: UnaryMethod<Request, Response>,
    request: Request,
    { repeatable = false, ...options }: WriteOptions = {},
  ): Promise<WriteResult<Response>> {
    const call = this.#callOf(service, method, request, repeatable, options)
    const result = await this.#callWithRetries(call)
    const { maybeApplied, failure } = result
    if (failure !== undefined) throw maybeApplied ? failure.withUnknownOutcome() : failure
    return { response: result.response, maybeApplied }
  }

  /**
   * Sends a request once, for a caller with its own retries. Rejects with `CallFailed`. Later
   * requests go to another endpoint, unless this one rejected the request itself.
   */
  async attempt<Request, Response>(
    service: string,
    method: UnaryMethod<Request, Response>,
    request: Request,
    timeoutMs: number,
  ): Promise<Response> {
    const call = this.#callOf(service, method, request, false, {})
    const deadline = Date.now() + timeoutMs
    return await this.#once(deadline, (connection) =>
      this.#unary(connection, call, deadline, false),
    )
  }

  /** Like `attempt`, for a method that streams its responses. Resolves after the last one. */
  attemptStream<Request, Response>(
    service: string,
    method: UnaryMethod<Request, Response>,
    request: Request,
    timeoutMs: number,
    onResponse: (response: Response, endpoint: string) => void,
  ): Promise<void> {
    const deadline = Date.now() + timeoutMs
    return this.#once(deadline, (connection) => {
      const { endpoint } = connection
      const { client, interceptors } = this.#prepare(connection, false)
      const stream = client.makeServerStreamRequest(
        pathOf(service, method),
        (bytes: Buffer) => bytes,
        (bytes: Buffer) => method.responseType.decode(bytes),
        encodeRequest(connection, method, request),
        { deadline, interceptors },
      )
      stream.on('data', (response: Response) => onResponse(response, endpoint))
      return new Promise((resolve, reject) => {
        stream.on('error', (error: ServiceError) => reject(failureOf(endpoint, error)))
        stream.on('end', resolve)
      })
    })
  }

  /** Moves later requests to another endpoint, unless this one rejected the request itself. */
  failOverAfter({ outcome, endpoint }: CallFailed): void {
    if (outcome !== 'refused' && endpoint === this.current().endpoint) this.rotate()
  }

  /** Closing a connection does not end its streams. Returns a function that removes the listener. */
  onClose(listener: () => void): () => void {
    this.#closeListeners.add(listener)
    return () => void this.#closeListeners.delete(listener)
  }

  close(): void {
    this.#isClosed = true
    for (const listener of this.#closeListeners) listener()
    for (const connection of this.#clients) connection.close()
  }

  #streamOn<Stream>(connection: Connection, stream: Stream) {
    const failOver = (): void => {
      if (connection === this.current()) this.rotate()
    }
    const { endpoint } = connection
    return {
      stream,
      endpoint,
      failOver,
      failure: (error: ServiceError) => failureOf(endpoint, error),
    }
  }

  async #once<T>(deadline: number, send: (connection: Connection) => Promise<T>): Promise<T> {
    const connection = this.current()
    if (this.#isClosed) {
      throw new CallFailed(connection.endpoint, status.CANCELLED, 'the client is closed', 'refused')
    }
    try {
      await connection.ready(deadline)
      return await send(connection)
    } catch (error) {
      if (error instanceof CallFailed) this.failOverAfter(error)
      throw error
    }
  }

  /** Throws `CallFailed` if the request cannot be encoded. */
  #callOf<Request, Response>(
    service: string,
    method: UnaryMethod<Request, Response>,
    request: Request,
    repeatable: boolean,
    options: CallOptions,
  ): Call<Response> {
    return {
      path: pathOf(service, method),
      responseType: method.responseType,
      encoded: encodeRequest(this.#selectConnection(options.endpoint), method, request),
      repeatable,
      options: deepCopy(options),
    }
  }

  async #callWithRetries<Response>(call: Call<Response>): Promise<AttemptResult<Response>> {
    const { repeatable, options } = call
    const { endpoint, route } = options
    const deadline = Date.now() + (options.timeoutMs ?? this.#options.timeoutMs)
    let readyConnection =
      endpoint === undefined ? this.#readyConnection(route?.preferred) : undefined
    const needsNewLogin = this.loginCheck()
    const isAnswered = this.challengeCheck()
    // Only once, so that a server which is merely slow gets the rest of the time.
    let mayAbandon = repeatable && options.retry !== false
    for (let maybeApplied = false; ; readyConnection = undefined) {
      const connection = readyConnection ?? this.#selectConnection(endpoint)
      try {
        await connection.ready(deadline)
        const tryMs = repeatable ? (options.tryMs ?? Infinity) : Infinity
        const until = Math.min(deadline, Date.now() + tryMs)
        const response = await this.#unary(connection, call, until, mayAbandon)
        return { response, maybeApplied, failure: undefined }
      } catch (error) {
        if (!(error instanceof CallFailed)) throw error
        if (needsNewLogin(error) || isAnswered(error)) continue
        if (readyConnection !== undefined && RETRYABLE_CODES.has(error.code)) route?.onUnreachable()
        const retries = options.retry !== false && this.#shouldRetry(error, repeatable, deadline)
        const movesOn = retries || (repeatable && RETRYABLE_CODES.has(error.code))
        // When concurrent requests fail together, only the first one rotates the endpoint.
        if (movesOn && endpoint === undefined && connection === this.current()) this.rotate()
        if (!retries) return { maybeApplied, failure: error }
        maybeApplied ||= error.outcome === 'unknown'
        mayAbandon &&= !maybeApplied
        await new Promise((resolve) => setTimeout(resolve, BACKOFF_MS))
      }
    }
  }

  #unary<Response>(
    connection: Connection,
    { path, responseType, encoded, options }: Call<Response>,
    deadline: number,
    mayAbandon: boolean,
  ): Promise<Response> {
    const { route, credential } = options
    const metadata = new Metadata()
    if (credential !== undefined) metadata.set('authorization', bearerOf(connection, credential))
    for (const [name, value] of Object.entries({ ...route?.fields, ...options.fields }))
      metadata.set(name, value)
    const isSmall = encoded.length <= MAX_ABANDONED_BYTES
    const { client, interceptors } = this.#prepare(connection, mayAbandon && isSmall)
    return new Promise((resolve, reject) => {
      const call = client.makeUnaryRequest(
        path,
        (bytes: Buffer) => bytes,
        (bytes: Buffer) => responseType.decode(bytes),
        encoded,
        this.#withProof(connection, metadata),
        { deadline, interceptors },
        (error: ServiceError | null, response?: Response) => {
          if (error) reject(failureOf(connection.endpoint, error))
          else resolve(response as Response)
        },
      )
      if (route !== undefined) call.on('metadata', (fields: Metadata) => route.onMetadata(fields))
    })
  }

  #withProof({ endpoint }: Connection, metadata: Metadata): Metadata {
    const proof = this.#proofs.get(endpoint)
    if (proof === undefined) return metadata
    const copy = metadata.clone()
    copy.set(PROOF_FIELD, proof)
    return copy
  }

  #prepare(connection: Connection, repeatable: boolean) {
    const { client, monitor } = connection.prepare(repeatable)
    return { client, interceptors: [monitor, ...this.#interceptors] }
  }

  #shouldRetry(error: CallFailed, repeatable: boolean, deadline: number): boolean {
    if (this.#isClosed || Date.now() + MIN_RETRY_BUDGET_MS >= deadline) return false
    if (error.outcome === 'not-done') return true
    return repeatable && (RETRYABLE_CODES.has(error.code) || error.isUndetermined)
  }

  /** Returns the connection only if it is ready now. */
  #readyConnection(endpoint: string | undefined): Connection | undefined {
    const found = this.#clients.find((connection) => connection.endpoint === endpoint)
    return found?.isReady ? found : undefined
  }

  #selectConnection(endpoint: string | undefined): Connection {
    if (endpoint === undefined) return this.current()
    const found = this.#clients.find((connection) => connection.endpoint === endpoint)
    if (!found) throw new Error(`${endpoint} is not one of this client's endpoints`)
    return found
  }
}

const pathOf = (service: string, { name }: { readonly name: string }): string =>
  `/${service}/${name}`

/** Adds the bearer token to every request and stream that has none. */
const bearerInterceptor =
  (token: TokenSource): Interceptor =>
  (options, next) =>
    new InterceptingCall(next(options), {
      start(metadata, listener, start) {
        if (metadata.get('authorization').length > 0) return start(metadata, listener)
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

/** The statuses after which an idempotent request is retried. */
const RETRYABLE_CODES = new Set<number>([status.UNAVAILABLE, status.DEADLINE_EXCEEDED])

/**
 * Encodes before the call. gRPC would report a failure as INTERNAL, which makes a write
 * undetermined.
 */
function encodeRequest<Request>(
  connection: Connection,
  method: UnaryMethod<Request, unknown>,
  request: Request,
): Buffer {
  try {
    return Buffer.from(encodeMessage(method.requestType, request))
  } catch (error) {
    const text = `the ${method.name} request is invalid: ${(error as Error).message}`
    throw new CallFailed(connection.endpoint, status.INVALID_ARGUMENT, text, 'refused')
  }
}

/** Longer metadata could make the server close the connection, which other calls share. */
const TOKEN = /^[!-~]{1,8192}$/

function bearerOf({ endpoint }: Connection, { token }: CredentialOptions): string {
  if (typeof token === 'string' && TOKEN.test(token)) return `Bearer ${token}`
  const text = 'the token of this call is empty or malformed'
  throw new CallFailed(endpoint, status.UNAUTHENTICATED, text, 'refused')
}
