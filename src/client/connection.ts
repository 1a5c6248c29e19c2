/**
 * The channel to one endpoint over the network (see `channel.ts`). Its connection is replaced when
 * it goes silent, as when a NAT forgets it.
 *
 * HTTP/2 pings end the calls of a dead connection. They must be rare and patient, so a call that
 * gets no answer also tests the connection, which moves later calls to a new one within seconds.
 */

import { isIP } from 'node:net'
import { checkServerIdentity, createSecureContext } from 'node:tls'
import {
  Client,
  connectivityState,
  credentials,
  InterceptingCall,
  type Interceptor,
  Metadata,
  type ServiceError,
  type StatusObject,
  status,
} from '@grpc/grpc-js'
import type { Bytes } from '../base/bytes.ts'
import type { Attempt, Channel, ChannelStream, ClientEnvironment, Fields } from './channel.ts'
import { SYSTEM_CLOCK } from './clock.ts'
import { CallFailed, failureOf } from './failure.ts'
import { type ClientTls, contextOptionsOf, findProblem, hostOf } from './handshake.ts'

export const CHANNEL_OPTIONS = {
  'grpc.max_receive_message_length': -1,
  'grpc.max_send_message_length': -1,
  'grpc.initial_reconnect_backoff_ms': 100,
  'grpc.max_reconnect_backoff_ms': 1_000,
  // Otherwise a new channel would get the connection of the one that it replaces.
  'grpc.use_local_subchannel_pool': 1,
  // etcd and Plasma disconnect a client that pings more often than every 5 s, or without a call.
  'grpc.keepalive_time_ms': 7_500,
  // The server may stall, and a ping may wait behind a large request.
  'grpc.keepalive_timeout_ms': 15_000,
  // An unused connection is not pinged, so it is closed before a NAT forgets it.
  'grpc.client_idle_timeout_ms': 30_000,
}

const CONNECT_TIMEOUT_MS = 1_000
/** The connection is tested at this interval while a call has no answer. */
const TEST_INTERVAL_MS = 1_000
const TEST_TIMEOUT_MS = 2_000
/** No server has this method, so each one rejects it at once, and without credentials. */
const TEST_PATH = '/plasma.v1.Connection/Test'
/**
 * grpc-js ends a call with this text if it has no connection to send it on. That includes a call
 * which has crossed the GOAWAY of a node that is stopping, because such a call was refused
 * unprocessed (RFC 9113, 8.7).
 */
const NO_CONNECTION = 'No connection established'
/** The monitor adds this field to the status of a call that no server has accepted. */
const NOT_SENT_FIELD = 'plasma-not-sent'

interface OpenCall {
  /** Whether it has no deadline, and so may never end. */
  readonly isStream: boolean
  /** Whether it is repeatable, and has no answer yet. */
  mayAbandon: boolean
  end(code: status, details: string): void
}

/** One gRPC client, and with it at most one connection. */
interface Link {
  readonly client: Client
  readonly calls: Set<OpenCall>
  /** Counts what has arrived from the server. */
  received: number
  isUnderTest: boolean
  isClosed: boolean
}

/** @internal */
class Connection implements Channel {
  readonly endpoint: string
  readonly #tls: ClientTls | undefined
  readonly #newClient: () => Client
  /** The current link, and the replaced ones that still have calls. */
  readonly #links = new Set<Link>()
  #link: Link
  #diagnosis: Promise<void> | undefined
  /** Why the last attempt to connect failed. */
  #problem: string | undefined
  #isClosed = false

  constructor(endpoint: string, tls: ClientTls | undefined) {
    this.endpoint = endpoint
    this.#tls = tls
    this.#newClient = clientFactory(endpoint, tls)
    this.#link = this.#open()
  }

  get isReady(): boolean {
    return connectIfIdle(this.#link) === connectivityState.READY
  }

  async ready(timeoutMs: number): Promise<void> {
    const until = Date.now() + Math.min(timeoutMs, CONNECT_TIMEOUT_MS)
    const timer = setTimeout(() => this.#diagnose(), Math.max(0, until - Date.now()) / 2)
    let link: Link
    let isConnected: boolean
    do {
      link = this.#link
      isConnected = await waitForReady(link, until)
    } while (link !== this.#link)
    clearTimeout(timer)
    if (!isConnected)
      throw new CallFailed(this.endpoint, status.UNAVAILABLE, this.#failure(), 'not-done')
    this.#problem = undefined
  }

  unary(attempt: Attempt, request: Bytes, onFields?: (fields: Fields) => void): Promise<Bytes> {
    return new Promise((resolve, reject) => {
      const call = this.#link.client.makeUnaryRequest(
        attempt.path,
        bufferOf,
        same,
        request,
        metadataOf(attempt.fields),
        this.#optionsOf(attempt),
        (error, response) => (error ? reject(this.#failureOf(error)) : resolve(response as Bytes)),
      )
      if (onFields) call.on('metadata', (fields: Metadata) => onFields(fields.getMap() as Fields))
    })
  }

  stream(attempt: Attempt): ChannelStream {
    const call = this.#link.client.makeBidiStreamRequest(
      attempt.path,
      bufferOf,
      same,
      metadataOf(attempt.fields),
      this.#optionsOf(attempt),
    )
    // An iteration that begins after the error would not see it.
    let failure: CallFailed | undefined
    call.on('error', (error: ServiceError) => {
      failure ??= this.#failureOf(error)
    })
    async function* responses(): AsyncGenerator<Bytes> {
      try {
        yield* call
      } catch (error) {
        throw failure ?? error
      }
      if (failure !== undefined) throw failure
    }
    return {
      responses: responses(),
      get isCongested() {
        return call.writableNeedDrain
      },
      send: (request) => void call.write(request),
      end: () => void call.end(),
      cancel: () => call.cancel(),
    }
  }

  close(): void {
    this.#isClosed = true
    for (const link of this.#links) {
      for (const call of link.calls) if (call.isStream) call.end(status.CANCELLED, CLOSED)
      closeLink(link)
    }
  }

  #optionsOf({ timeoutMs, mayAbandon }: Attempt) {
    const interceptors = [this.#monitor(this.#link, mayAbandon)]
    return { deadline: Date.now() + timeoutMs, interceptors }
  }

  #failureOf({ code, details, message, metadata }: ServiceError): CallFailed {
    if (metadata?.get(NOT_SENT_FIELD).length > 0)
      return new CallFailed(this.endpoint, code, details, 'not-done')
    return failureOf(this.endpoint, code, details || message)
  }

  /**
   * Returns the interceptor of one call. If the connection fails its test before a `repeatable`
   * call has an answer, the call ends with `UNAVAILABLE`.
   */
  #monitor(link: Link, repeatable: boolean): Interceptor {
    return (options, next) => {
      const inner = next(options)
      const deadline = Number(options.deadline ?? Number.POSITIVE_INFINITY)
      const { received } = link
      let deliver = (_: StatusObject): void => {}
      const finish = (result: StatusObject): void => {
        if (!link.calls.delete(call)) return
        clearInterval(timer)
        const isSilent = result.code === status.DEADLINE_EXCEEDED && link.received === received
        if (isSilent && isReady(link)) this.#replace(link)
        this.#closeIfUnused(link)
        if (result.code === status.UNAVAILABLE && result.details.startsWith(NO_CONNECTION))
          result.metadata.set(NOT_SENT_FIELD, 'true')
        const isDown = stateOf(link) === connectivityState.TRANSIENT_FAILURE
        if (result.code !== status.UNAVAILABLE || !isDown) deliver(result)
        else void this.#diagnose().then(() => deliver({ ...result, details: this.#failure() }))
      }
      const end = (code: status, details: string): void => {
        inner.cancelWithStatus(code, details)
        finish({ code, details, metadata: new Metadata() })
      }
      const isStream = options.method_definition.responseStream && !Number.isFinite(deadline)
      const call: OpenCall = { isStream, mayAbandon: repeatable, end }
      const timer = setInterval(() => this.#test(link), TEST_INTERVAL_MS).unref()
      link.calls.add(call)
      return new InterceptingCall(inner, {
        start: (metadata, listener, start) => {
          deliver = (result) => listener.onReceiveStatus(result)
          start(metadata, {
            onReceiveMetadata: (fields, forward) => {
              link.received++
              call.mayAbandon = false
              clearInterval(timer)
              forward(fields)
            },
            onReceiveStatus: finish,
          })
        },
        cancel: () => process.nextTick(end, status.CANCELLED, 'Cancelled on client'),
      })
    }
  }

  #test(link: Link): void {
    if (this.#isClosed || link.isUnderTest) return
    if (!isReady(link)) {
      if (link === this.#link) void this.#diagnose()
      else this.#abandon(link)
      return
    }
    link.isUnderTest = true
    const { received } = link
    const options = { deadline: Date.now() + TEST_TIMEOUT_MS }
    link.client.makeUnaryRequest(TEST_PATH, same, same, Buffer.alloc(0), options, (error) => {
      link.isUnderTest = false
      if (error?.code !== status.DEADLINE_EXCEEDED) link.received++
      if (link.received === received) this.#abandon(link)
    })
  }

  /** gRPC waits forever for a handshake, so the link is replaced if another handshake succeeds. */
  #diagnose(): Promise<void> {
    if (this.#isClosed) return Promise.resolve()
    const link = this.#link
    this.#diagnosis ??= findProblem(this.endpoint, this.#tls).then((problem) => {
      this.#problem = problem
      setTimeout(() => (this.#diagnosis = undefined), CONNECT_TIMEOUT_MS / 2).unref()
      if (problem === undefined && !isReady(link)) this.#abandon(link)
    })
    return this.#diagnosis
  }

  #failure(): string {
    if (this.#isClosed) return CLOSED
    const reason = this.#problem ? `: ${this.#problem}` : ` within ${CONNECT_TIMEOUT_MS} ms`
    return `no connection to ${this.endpoint}${reason}`
  }

  #open(): Link {
    const calls = new Set<OpenCall>()
    const link = {
      client: this.#newClient(),
      calls,
      received: 0,
      isUnderTest: false,
      isClosed: false,
    }
    this.#links.add(link)
    return link
  }

  /** The server may only be slow, so the calls of the old link go on. */
  #replace(link: Link): void {
    if (link === this.#link && !this.#isClosed) this.#link = this.#open()
    this.#closeIfUnused(link)
  }

  #abandon(link: Link): void {
    this.#replace(link)
    const text = `the connection to ${this.endpoint} went silent`
    for (const call of link.calls) if (call.mayAbandon) call.end(status.UNAVAILABLE, text)
  }

  #closeIfUnused(link: Link): void {
    if (link === this.#link || link.calls.size > 0) return
    if (this.#links.delete(link)) closeLink(link)
  }
}

/** The environment of a client in a real program: the network, and the system's clock. @internal */
export const SYSTEM_ENVIRONMENT: ClientEnvironment = {
  clock: SYSTEM_CLOCK,
  openChannel: (endpoint, tls) => new Connection(endpoint, tls),
}

const CLOSED = 'the client is closed'

const same = (bytes: Buffer): Buffer => bytes
const bufferOf = (bytes: Bytes): Buffer => Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length)

function metadataOf(fields: Fields): Metadata {
  const metadata = new Metadata()
  for (const [name, value] of Object.entries(fields)) metadata.set(name, value)
  return metadata
}

const stateOf = ({ client }: Link) => client.getChannel().getConnectivityState(false)
const isReady = (link: Link): boolean => stateOf(link) === connectivityState.READY

/**
 * Returns the link's state, and begins to connect if it is idle. grpc-js would also connect a
 * closed client, whose new connection would then stay open for ever.
 */
const connectIfIdle = ({ client, isClosed }: Link): connectivityState =>
  isClosed ? connectivityState.SHUTDOWN : client.getChannel().getConnectivityState(true)

/**
 * Resolves to whether the link has become ready before `until`, in Unix milliseconds. It replaces
 * `Client.waitForReady`, which connects again if the client is closed during the wait.
 */
async function waitForReady(link: Link, until: number): Promise<boolean> {
  // Pending I/O is handled first, because it may show that the server has closed the connection.
  await new Promise(setImmediate)
  for (;;) {
    const state = connectIfIdle(link)
    if (state === connectivityState.READY) return true
    if (state === connectivityState.SHUTDOWN) return false
    const channel = link.client.getChannel()
    const isLate = await new Promise((end) => channel.watchConnectivityState(state, until, end))
    if (isLate) return false
  }
}

function closeLink(link: Link): void {
  link.isClosed = true
  link.client.close()
  // grpc-js resolves an IP address in an immediate, and then connects even a closed client.
  setImmediate(() => link.client.close())
}

function clientFactory(endpoint: string, tls: ClientTls | undefined): () => Client {
  if (!tls) return () => new Client(endpoint, credentials.createInsecure(), CHANNEL_OPTIONS)
  const context = createSecureContext(contextOptionsOf(tls))
  const host = hostOf(endpoint)
  if (isIP(host) === 0)
    return () => new Client(endpoint, credentials.createFromSecureContext(context), CHANNEL_OPTIONS)
  // grpc-js always sends a server name. TLS does not allow an address there, and Node warns about
  // it.
  const forAddress = credentials.createFromSecureContext(context, {
    checkServerIdentity: (_, certificate) => checkServerIdentity(host, certificate),
  })
  const options = { ...CHANNEL_OPTIONS, 'grpc.ssl_target_name_override': 'address.invalid' }
  return () => new Client(endpoint, forAddress, options)
}
