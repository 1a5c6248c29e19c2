/**
 * `plasma.v1.ActorBatches`. Like the JSON gateway, it decides nothing: it gives each call to the gRPC server as a
 * stream of its own, which is then authenticated, authorized, limited and counted like any other.
 */

import type { Bytes } from '../../base/bytes.ts'
import { MAX_BATCH_BYTES, MAX_BATCH_CALLS } from '../../formats/actors.ts'
import { frameOf, MessageDeframer, PREFIX_BYTES } from '../../rpc/grpc/framing.ts'
import type { GrpcServer } from '../../rpc/grpc/server.ts'
import { encoderOf } from '../../rpc/grpc/service.ts'
import { Code, OK_TRAILERS, RESPONSE_HEADERS, Status } from '../../rpc/grpc/status.ts'
import { runPaced } from '../../rpc/input-pacer.ts'
import {
  ActorBatchesDefinition,
  ActorsDefinition,
  CallBatchRequest,
  type CallBatchResult,
} from '../../rpc/proto/plasma/v1/actors.ts'
import { decodeMessage } from '../../rpc/protobuf.ts'
import {
  type AbortReason,
  type HeaderFields,
  type Peer,
  type StreamReceiver,
  streamBytes,
  type TransportStream,
} from '../../rpc/transport.ts'

export const BATCH_PATH = `/${ActorBatchesDefinition.fullName}/${ActorBatchesDefinition.methods.call.name}`
export const CALL_PATH = `/${ActorsDefinition.fullName}/${ActorsDefinition.methods.call.name}`

const encodeResponse = encoderOf(ActorBatchesDefinition.methods.call)
const EMPTY = Buffer.alloc(0)
const MALFORMED = new Status(
  Code.INVALID_ARGUMENT,
  `a batch must be one message with 1 to ${MAX_BATCH_CALLS} calls`,
)

export class CallBatch implements StreamReceiver {
  readonly #server: Pick<GrpcServer, 'identify' | 'open'>
  readonly #stream: TransportStream
  readonly #fields: HeaderFields
  readonly #deframer: MessageDeframer
  /** The calls that have started and have no result yet, by index. */
  readonly #running = new Map<number, StreamReceiver>()
  #message: Bytes | undefined
  #calls: readonly Bytes[] = []
  #started = 0
  #unsent: CallBatchResult[] = []
  /** Results cannot wait for a slow reader, so they are charged to its connection. */
  #unreadBytes = 0
  #hasSentHeaders = false
  #wasAdmitted = false
  #isReceived = false
  #isDone = false

  constructor(server: Pick<GrpcServer, 'identify' | 'open'>, stream: TransportStream) {
    this.#server = server
    this.#stream = stream
    this.#fields = { ...stream.fields, ':path': CALL_PATH }
    this.#deframer = new MessageDeframer(MAX_BATCH_BYTES, stream.fields['grpc-encoding'])
    server.identify(stream)
  }

  /** A call is charged like a stream of its own, which is free while it runs for a trusted peer. */
  get heldBytes(): number {
    const { account } = this.#stream.peer
    let bytes = this.#deframer.heldBytes + (this.#message?.length ?? 0) + this.#unreadBytes
    bytes += (this.#calls.length - this.#started) * streamBytes(0, account)
    for (const call of this.#running.values()) {
      if (call.isAdmitted && account?.isTrusted) continue
      bytes += streamBytes(0, account) + (call.heldBytes ?? 0)
    }
    return bytes
  }

  get isIncomplete(): boolean {
    return !this.#isReceived
  }

  get isAdmitted(): boolean {
    return this.#wasAdmitted || [...this.#running.values()].some((call) => call.isAdmitted)
  }

  data(chunk: Bytes): void {
    if (this.#isDone) return
    this.#deframer.add(chunk)
    const message = this.#message ?? this.#deframer.next()
    if (message instanceof Status) this.#refuse(message)
    else if (message !== undefined && this.#deframer.partial) this.#refuse(MALFORMED)
    else this.#message = message
  }

  end(): void {
    if (this.#isDone) return
    this.#isReceived = true
    const calls = callsIn(this.#message ?? EMPTY)
    if (calls.length === 0 || calls.length > MAX_BATCH_CALLS) this.#refuse(MALFORMED)
    else this.#calls = calls
    this.#startCalls()
  }

  drained(): void {
    this.#unreadBytes = 0
  }

  aborted(reason: AbortReason): void {
    this.#isDone = true
    for (const call of this.#running.values()) call.aborted(reason)
  }

  #refuse(status: Status): void {
    this.#isDone = true
    this.#deframer.clear()
    this.#stream.sendTrailersOnly(status.trailersOnly())
  }

  /** A batch gets no more of a turn than the same calls would get singly. */
  readonly #startCalls = (): void => {
    while (!this.#isDone && this.#started < this.#calls.length) {
      if (!runPaced(this.#stream.peer, this.#startCall, this.#startCalls)) return
    }
  }

  readonly #startCall = (): void => {
    const index = this.#started++
    const stream = new CallStream(this.#fields, this.#stream.peer, index, this.#onResult)
    const call = this.#server.open(stream)
    if (stream.isEnded) return
    this.#running.set(index, call)
    call.data(frameOf(this.#calls[index] as Bytes))
    call.end()
  }

  /** The results of one commit arrive together, and share a message. */
  readonly #onResult = (result: CallBatchResult): void => {
    this.#wasAdmitted ||= this.#running.get(result.index)?.isAdmitted === true
    this.#running.delete(result.index)
    if (this.#unsent.push(result) === 1) process.nextTick(this.#sendResults)
  }

  readonly #sendResults = (): void => {
    const callResults = this.#unsent
    this.#unsent = []
    if (this.#isDone) return
    if (!this.#hasSentHeaders) this.#stream.sendHeaders(RESPONSE_HEADERS)
    this.#hasSentHeaders = true
    const frame = encodeResponse({ callResults }) as Bytes
    this.#unreadBytes += frame.length
    if (this.#stream.sendData(frame)) this.drained()
    this.#isDone ||= this.#started === this.#calls.length && this.#running.size === 0
    if (this.#isDone) this.#stream.sendTrailers(OK_TRAILERS)
  }
}

/** Returns none if the message is malformed. */
function callsIn(message: Bytes): readonly Bytes[] {
  try {
    return decodeMessage(CallBatchRequest, message).calls
  } catch {
    return []
  }
}

/** Turns the response to one call into its result. */
export class CallStream implements TransportStream {
  readonly fields: HeaderFields
  readonly peer: Peer
  isEnded = false
  readonly #index: number
  readonly #onResult: (result: CallBatchResult) => void
  #frame: Bytes = EMPTY

  constructor(
    fields: HeaderFields,
    peer: Peer,
    index: number,
    onResult: (result: CallBatchResult) => void,
  ) {
    this.fields = fields
    this.peer = peer
    this.#index = index
    this.#onResult = onResult
  }

  sendData(bytes: Bytes): boolean {
    this.#frame = this.#frame === EMPTY ? bytes : Buffer.concat([this.#frame, bytes])
    return true
  }

  sendTrailers(trailers: HeaderFields): void {
    this.isEnded = true
    this.#onResult({
      index: this.#index,
      code: Number(trailers['grpc-status'] ?? Code.INTERNAL),
      details: decodeURIComponent(trailers['grpc-message'] ?? 'the request is not gRPC'),
      response: this.#frame.subarray(PREFIX_BYTES),
    })
  }

  sendResponse(_: HeaderFields, bytes: Bytes, trailers: HeaderFields): void {
    this.sendData(bytes)
    this.sendTrailers(trailers)
  }

  sendTrailersOnly(headers: HeaderFields): void {
    this.sendTrailers(headers)
  }

  reset(): void {
    this.sendTrailers(new Status(Code.UNAVAILABLE, 'the call was reset').trailers())
  }

  sendHeaders(): void {}
  pause(): void {}
  resume(): void {}
}
