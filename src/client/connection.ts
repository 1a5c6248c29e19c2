/**
 * The connection to one endpoint. It is replaced when it goes silent, as when a NAT forgets it.
 *
 * HTTP/2 pings end the calls of a dead connection. They must be rare and patient, so a call that gets no
 * answer also tests the connection, which moves later calls to a new one within seconds.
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
  type StatusObject,
  status,
} from '@grpc/grpc-js'
import { CallFailed, NOT_SENT_FIELD } from './failure.ts'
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
 * grpc-js ends a call with this text if it has no connection to send it on. That includes a call which has crossed the GOAWAY
 * of a node that is stopping, because such a call was refused unprocessed (RFC 9113, 8.7).
 */
const NO_CONNECTION = 'No connection established'

interface OpenCall {
  /** Whether it has no deadline, and so may never end. */
  readonly isStream: boolean
  /** Whether it is repeatable, and has no answer yet. */
  mayAbandon: boolean
  end(code: status, details: string): void
}

interface Channel {
  readonly client: Client
  readonly calls: Set<OpenCall>
  /** Counts what has arrived from the server. */
  received: number
  isUnderTest: boolean
}

/** @internal */
export class Connection {
  readonly endpoint: string
  readonly #tls: ClientTls | undefined
  readonly #newClient: () => Client
  /** The current channel, and the replaced ones that still have calls. */
  readonly #channels = new Set<Channel>()
  #channel: Channel
  #diagnosis: Promise<void> | undefined
  /** Why the last attempt to connect failed. */
  #problem: string | undefined
  #isClosed = false

  constructor(endpoint: string, tls: ClientTls | undefined) {
    this.endpoint = endpoint
    this.#tls = tls
    this.#newClient = clientFactory(endpoint, tls)
    this.#channel = this.#open()
  }

  /** Starts to connect if it is not. */
  get isReady(): boolean {
    return this.#channel.client.getChannel().getConnectivityState(true) === connectivityState.READY
  }

  /** Rejects with `CallFailed`, which proves that a write was not sent. `deadline` is in Unix milliseconds. */
  async ready(deadline: number): Promise<void> {
    const until = Math.min(deadline, Date.now() + CONNECT_TIMEOUT_MS)
    const timer = setTimeout(() => this.#diagnose(), Math.max(0, until - Date.now()) / 2)
    let channel: Channel
    let error: Error | undefined
    do {
      channel = this.#channel
      error = await new Promise((resolve) => channel.client.waitForReady(until, resolve))
    } while (channel !== this.#channel)
    clearTimeout(timer)
    if (error) throw new CallFailed(this.endpoint, status.UNAVAILABLE, this.#failure(), 'not-done')
    this.#problem = undefined
  }

  /**
   * Returns the client for one call, and the call's first interceptor. If the connection fails its test
   * before a `repeatable` call has an answer, the call ends with `UNAVAILABLE`.
   */
  prepare(repeatable: boolean): { readonly client: Client; readonly monitor: Interceptor } {
    const channel = this.#channel
    return { client: channel.client, monitor: this.#monitor(channel, repeatable) }
  }

  /** Cancels the streams, and lets other calls finish. */
  close(): void {
    this.#isClosed = true
    for (const { client, calls } of this.#channels) {
      for (const call of calls) if (call.isStream) call.end(status.CANCELLED, CLOSED)
      client.close()
    }
  }

  #monitor(channel: Channel, repeatable: boolean): Interceptor {
    return (options, next) => {
      const inner = next(options)
      const deadline = Number(options.deadline ?? Number.POSITIVE_INFINITY)
      const { received } = channel
      let deliver = (_: StatusObject): void => {}
      const finish = (result: StatusObject): void => {
        if (!channel.calls.delete(call)) return
        clearInterval(timer)
        const isSilent = result.code === status.DEADLINE_EXCEEDED && channel.received === received
        if (isSilent && isReady(channel)) this.#replace(channel)
        this.#closeIfUnused(channel)
        if (result.code === status.UNAVAILABLE && result.details.startsWith(NO_CONNECTION))
          result.metadata.set(NOT_SENT_FIELD, 'true')
        const isDown = stateOf(channel) === connectivityState.TRANSIENT_FAILURE
        if (result.code !== status.UNAVAILABLE || !isDown) deliver(result)
        else void this.#diagnose().then(() => deliver({ ...result, details: this.#failure() }))
      }
      // gRPC reports no status for a call that ends while it waits for its token.
      const end = (code: status, details: string): void => {
        inner.cancelWithStatus(code, details)
        finish({ code, details, metadata: new Metadata() })
      }
      const isStream = options.method_definition.responseStream && !Number.isFinite(deadline)
      const call: OpenCall = { isStream, mayAbandon: repeatable, end }
      const timer = setInterval(() => {
        if (Date.now() > deadline) end(status.DEADLINE_EXCEEDED, 'Deadline exceeded')
        else this.#test(channel)
      }, TEST_INTERVAL_MS).unref()
      channel.calls.add(call)
      return new InterceptingCall(inner, {
        start: (metadata, listener, start) => {
          deliver = (result) => listener.onReceiveStatus(result)
          start(metadata, {
            onReceiveMetadata: (fields, forward) => {
              channel.received++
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

  #test(channel: Channel): void {
    if (this.#isClosed || channel.isUnderTest) return
    if (!isReady(channel)) {
      if (channel === this.#channel) void this.#diagnose()
      else this.#abandon(channel)
      return
    }
    channel.isUnderTest = true
    const { received } = channel
    const options = { deadline: Date.now() + TEST_TIMEOUT_MS }
    channel.client.makeUnaryRequest(TEST_PATH, same, same, Buffer.alloc(0), options, (error) => {
      channel.isUnderTest = false
      if (error?.code !== status.DEADLINE_EXCEEDED) channel.received++
      if (channel.received === received) this.#abandon(channel)
    })
  }

  /** gRPC waits forever for a handshake, so its channel is replaced if another handshake succeeds. */
  #diagnose(): Promise<void> {
    if (this.#isClosed) return Promise.resolve()
    const channel = this.#channel
    this.#diagnosis ??= findProblem(this.endpoint, this.#tls).then((problem) => {
      this.#problem = problem
      setTimeout(() => (this.#diagnosis = undefined), CONNECT_TIMEOUT_MS / 2).unref()
      if (problem === undefined && !isReady(channel)) this.#abandon(channel)
    })
    return this.#diagnosis
  }

  #failure(): string {
    if (this.#isClosed) return CLOSED
    const reason = this.#problem ? `: ${this.#problem}` : ` within ${CONNECT_TIMEOUT_MS} ms`
    return `no connection to ${this.endpoint}${reason}`
  }

  #open(): Channel {
    const calls = new Set<OpenCall>()
    const channel = { client: this.#newClient(), calls, received: 0, isUnderTest: false }
    this.#channels.add(channel)
    return channel
  }

  /** The server may only be slow, so the calls of the old channel go on. */
  #replace(channel: Channel): void {
    if (channel === this.#channel && !this.#isClosed) this.#channel = this.#open()
    this.#closeIfUnused(channel)
  }

  #abandon(channel: Channel): void {
    this.#replace(channel)
    const text = `the connection to ${this.endpoint} went silent`
    for (const call of channel.calls) if (call.mayAbandon) call.end(status.UNAVAILABLE, text)
  }

  #closeIfUnused(channel: Channel): void {
    if (channel === this.#channel || channel.calls.size > 0) return
    if (this.#channels.delete(channel)) channel.client.close()
  }
}

const CLOSED = 'the client is closed'

const same = (bytes: Buffer): Buffer => bytes

const stateOf = ({ client }: Channel) => client.getChannel().getConnectivityState(false)
const isReady = (channel: Channel): boolean => stateOf(channel) === connectivityState.READY

function clientFactory(endpoint: string, tls: ClientTls | undefined): () => Client {
  if (!tls) return () => new Client(endpoint, credentials.createInsecure(), CHANNEL_OPTIONS)
  const context = createSecureContext(contextOptionsOf(tls))
  const host = hostOf(endpoint)
  if (isIP(host) === 0)
    return () => new Client(endpoint, credentials.createFromSecureContext(context), CHANNEL_OPTIONS)
  // grpc-js always sends a server name. TLS does not allow an address there, and Node warns about it.
  const forAddress = credentials.createFromSecureContext(context, {
    checkServerIdentity: (_, certificate) => checkServerIdentity(host, certificate),
  })
  const options = { ...CHANNEL_OPTIONS, 'grpc.ssl_target_name_override': 'address.invalid' }
  return () => new Client(endpoint, forAddress, options)
}
