/**
 * One call of the JSON gateway. It receives the events of an HTTP stream, and is itself the stream
 * of a gRPC call, so flow control and cancellation pass through in both directions.
 */

import type { DescMethod } from '@bufbuild/protobuf'
import type { Bytes } from '../../base/bytes.ts'
import { PREFIX_BYTES } from '../grpc/framing.ts'
import type { MethodName } from '../grpc/service.ts'
import { Code, type CodeNumber, Status } from '../grpc/status.ts'
import { describeMethod } from '../message-json.ts'
import type {
  AbortReason,
  HeaderFields,
  Peer,
  ResetCode,
  StreamHandler,
  StreamReceiver,
  TransportStream,
} from '../transport.ts'
import { messageText, requestFrame } from './messages.ts'
import { RequestSplitter } from './request-splitter.ts'
import { ResponseWriter } from './response-writer.ts'
import { errorBody, errorHeaders, OK_HEADERS, respond } from './responses.ts'
import type { TurnBudget } from './turn-budget.ts'

export interface JsonRoute extends MethodName {
  /** A stream that fails with this code has the HTTP status 200, even before its first message. */
  readonly inStreamCode?: CodeNumber
}

/** State shared by all calls of a gateway. */
export interface JsonCallContext {
  /** Starts a gRPC call. */
  readonly open: StreamHandler
  /** The size limit of the JSON text of a request message. */
  readonly maxJsonBytes: number
  readonly budget: TurnBudget
}

const METADATA_PREFIX = 'grpc-metadata-'
const UNEXPECTED_EOF = new Status(Code.INVALID_ARGUMENT, 'unexpected EOF')
const EMPTY_MESSAGE = Buffer.alloc(PREFIX_BYTES)

export class JsonCall implements StreamReceiver, TransportStream {
  readonly fields: HeaderFields
  readonly peer: Peer
  readonly #context: JsonCallContext
  readonly #http: TransportStream
  readonly #route: JsonRoute
  readonly #method: DescMethod
  readonly #splitter: RequestSplitter
  #writer: ResponseWriter | undefined
  /** The gRPC call. It starts with the first message of a stream, or else at the end of the body. */
  #grpc: StreamReceiver | undefined
  /** The message of a call that takes only one. */
  #request: Bytes | undefined
  #ignoredBytes = 0
  #bodyEnded = false
  #halfClosed = false
  /** By the gRPC call. */
  #paused = false
  #httpPaused = false
  #reading = false
  /** The gRPC call has ended or was aborted. Its responses may still be unsent. */
  #done = false

  constructor(context: JsonCallContext, route: JsonRoute, http: TransportStream) {
    this.fields = grpcFields(route, http.fields)
    this.peer = http.peer
    this.#context = context
    this.#http = http
    this.#route = route
    this.#method = describeMethod(route)
    this.#splitter = new RequestSplitter(context.maxJsonBytes)
  }

  data(chunk: Bytes): void {
    if (this.#done) return
    if (this.#request === undefined) {
      this.#splitter.add(chunk)
      this.#read()
      return
    }
    // As in etcd, what follows the only message is ignored.
    this.#ignoredBytes += chunk.length
    if (this.#ignoredBytes <= this.#context.maxJsonBytes) return
    this.#reject(new Status(Code.INVALID_ARGUMENT, 'the body must be a single JSON object'))
  }

  end(): void {
    this.#bodyEnded = true
    this.#read()
  }

  drained(): void {
    this.#writer?.drained()
  }

  aborted(reason: AbortReason): void {
    this.#writer?.discard()
    this.#abortCall(reason)
  }

  sendHeaders(): void {}

  sendData(bytes: Bytes): boolean {
    return this.#done || this.#responses().write(bytes)
  }

  sendTrailers(trailers: HeaderFields): void {
    if (this.#done) return
    this.#done = true
    const code = Number(trailers['grpc-status']) as CodeNumber
    const message = decodeURIComponent(trailers['grpc-message'] ?? '')
    if (code === this.#route.inStreamCode) this.#responses().start()
    this.#responses().end(code === Code.OK ? undefined : new Status(code, message))
  }

  sendTrailersOnly(headers: HeaderFields): void {
    this.sendTrailers(headers)
  }

  /** The gRPC server uses this for small responses only. */
  sendResponse(_headers: HeaderFields, frame: Bytes): void {
    if (this.#done) return
    this.#done = true
    const text = messageText(this.#method.output, frame.subarray(PREFIX_BYTES))
    respond(this.#http, OK_HEADERS, text)
  }

  reset(code: ResetCode): void {
    this.#done = true
    this.#writer?.discard()
    this.#http.reset(code)
  }

  pause(): void {
    this.#paused = true
    this.#pauseHttp(true)
  }

  resume(): void {
    if (!this.#paused) return
    this.#paused = false
    this.#read()
  }

  #responses(): ResponseWriter {
    this.#writer ??= new ResponseWriter(this.#http, this.#method, this.#context.budget, () => {
      if (!this.#done) this.#grpc?.drained()
    })
    return this.#writer
  }

  readonly #read = (): void => {
    // Delivering a message may resume the stream.
    if (this.#reading) return
    this.#reading = true
    const needsInput = this.#readMessages()
    this.#reading = false
    if (this.#done) return
    if (needsInput && this.#bodyEnded) this.#halfClose()
    else this.#pauseHttp(!needsInput)
  }

  #pauseHttp(on: boolean): void {
    // Resuming delivers the queued chunks, each of which would otherwise resume again.
    if (on === this.#httpPaused) return
    this.#httpPaused = on
    if (on) this.#http.pause()
    else this.#http.resume()
  }

  /** Returns false if it stopped before the end of what was received. */
  #readMessages(): boolean {
    const { budget } = this.#context
    while (this.#request === undefined) {
      if (this.#done || this.#paused) return false
      if (!budget.allows(this.#read)) return false
      const json = this.#splitter.next()
      if (json === undefined) break
      if (json instanceof Status) this.#reject(json)
      else this.#onMessage(json)
    }
    return true
  }

  #onMessage(json: Buffer): void {
    this.#context.budget.spend(json.length)
    const frame = requestFrame(this.#method.input, json)
    if (frame instanceof Status) this.#reject(frame)
    else if (this.#method.methodKind !== 'bidi_streaming') this.#request = frame
    else this.#call().data(frame)
  }

  #halfClose(): void {
    if (this.#halfClosed) return
    this.#halfClosed = true
    if (this.#splitter.partial) {
      this.#reject(UNEXPECTED_EOF)
      return
    }
    if (this.#method.methodKind !== 'bidi_streaming') {
      const request = this.#request ?? EMPTY_MESSAGE
      this.#request = EMPTY_MESSAGE
      this.#call().data(request)
    }
    this.#call().end()
  }

  #call(): StreamReceiver {
    this.#grpc ??= this.#context.open(this)
    return this.#grpc
  }

  /** Ends the call because its body is invalid. */
  #reject(status: Status): void {
    if (this.#grpc === undefined) respond(this.#http, errorHeaders(status), errorBody(status))
    else this.#responses().end(status)
    this.#abortCall('reset-by-peer')
  }

  #abortCall(reason: AbortReason): void {
    if (this.#done) return
    this.#done = true
    this.#grpc?.aborted(reason)
  }
}

function grpcFields({ service, name }: MethodName, headers: HeaderFields): HeaderFields {
  const fields: Record<string, string> = {}
  for (const [header, value] of Object.entries(headers)) {
    if (header === 'authorization' || header === 'grpc-timeout') fields[header] = value
    else if (header.startsWith(METADATA_PREFIX))
      fields[header.slice(METADATA_PREFIX.length)] = value
  }
  fields[':method'] = 'POST'
  fields[':path'] = `/${service}/${name}`
  fields['content-type'] = 'application/grpc'
  return fields
}
