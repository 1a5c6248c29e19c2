/** One request, one answer: the hot path. The request is copied once, and the answer leaves in one piece. */

import type { Caller } from '../../api/gate/caller.ts'
import type { Asking } from '../../api/gate/gate.ts'
import type { Bytes } from '../../base/bytes.ts'
import type { Slot } from '../connection-slots.ts'
import type { Peer } from '../peer.ts'
import type { DoorStream, Fields, Gone, StreamReceiver } from '../transport.ts'
import {
  type CallContext,
  countHandled,
  EXPIRED,
  type Expiring,
  statusOfBug,
  statusOfMalformed,
} from './call-context.ts'
import { MessageDeframer } from './message-frames.ts'
import { giveBack, isWorthGivingBack } from './message-rooms.ts'
import type { Call, CallStory, Method, UnaryHandler } from './service.ts'
import { Code, type CodeNumber, HEADERS, OK_TRAILERS, Status } from './status.ts'

const NO_MESSAGE = new Status(
  Code.INTERNAL,
  'cardinality violation: received no request message from non-server-streaming RPC',
)
const TWO_MESSAGES = new Status(
  Code.INTERNAL,
  'cardinality violation: received multiple request messages for non-client-streaming RPC',
)
const CUT_OFF = new Status(Code.INTERNAL, 'unexpected EOF')

export class UnaryCall implements StreamReceiver, Call, Asking, Expiring {
  readonly fields: Fields
  readonly peer: Peer
  readonly method: Method
  caller: Caller | undefined
  requestBytes = 0
  keepsNothing = false
  story: CallStory | undefined
  readonly #beganMs = performance.now()
  readonly #context: CallContext
  readonly #handler: UnaryHandler<unknown, unknown>
  readonly #stream: DoorStream
  #message: Bytes | undefined
  #deframer: MessageDeframer | undefined
  #deadline: number | undefined
  #slot: Slot | undefined
  #done = false

  constructor(
    context: CallContext,
    method: Method,
    handler: UnaryHandler<unknown, unknown>,
    stream: DoorStream,
    timeoutMs: number | undefined,
  ) {
    this.fields = stream.fields
    this.peer = stream.peer
    this.#context = context
    this.method = method
    this.#handler = handler
    this.#stream = stream
    if (timeoutMs !== undefined) this.#deadline = context.deadlines.set(this, timeoutMs)
  }

  data(chunk: Bytes): void {
    if (this.#done) return
    this.#deframer ??= new MessageDeframer(
      this.#context.maxMessageBytes,
      this.fields['grpc-encoding'],
    )
    this.#deframer.add(chunk)
    this.#takeMessages(this.#deframer)
  }

  end(): void {
    if (this.#done) return
    if (this.#deframer?.partial) this.#fail(CUT_OFF)
    else if (this.#message === undefined) this.#fail(NO_MESSAGE)
    else this.#pass(this.#message)
    // The answer may take long, and whatever is held for so long grows old: the handler keeps what it needs.
    this.#message = undefined
    this.#deframer = undefined
  }

  drained(): void {}

  gone(why: Gone): void {
    this.#finish(why === 'reset-by-peer' ? Code.CANCELLED : Code.UNAVAILABLE)
  }

  expired(): void {
    this.#deadline = undefined
    this.#fail(EXPIRED)
  }

  #takeMessages(deframer: MessageDeframer): void {
    while (!this.#done) {
      const next = deframer.next()
      if (next === undefined) return
      if (next instanceof Status) this.#fail(next)
      else if (this.#message !== undefined) this.#fail(TWO_MESSAGES)
      else this.#message = next
    }
  }

  #pass(message: Bytes): void {
    const verdict = this.#context.guard(this.fields, this.method)
    if (verdict === undefined) this.#run(message)
    else if (verdict instanceof Status) this.#fail(verdict)
    else {
      verdict.then(
        (status) => (status ? this.#fail(status) : this.#run(message)),
        (error: unknown) => this.#fail(statusOfBug(this.#context, this.method, error)),
      )
    }
  }

  #run(message: Bytes): void {
    if (this.#done) return
    let request: unknown
    try {
      request = this.method.decode(message)
    } catch (error) {
      this.#fail(statusOfMalformed(error))
      return
    }
    this.requestBytes = message.length
    const verdict = this.#context.gate.admit(this, request)
    if (verdict === undefined) this.#handle(request, message)
    else if (verdict instanceof Status) this.#fail(verdict)
    else {
      verdict.then(
        (status) => (status ? this.#fail(status) : this.#handle(request, message)),
        (error: unknown) => this.#fail(statusOfBug(this.#context, this.method, error)),
      )
    }
  }

  #handle(request: unknown, message: Bytes): void {
    if (this.#done) return
    this.#slot = this.#context.slots?.acquire(this.peer.connection)
    const handled = this.#handler(request, this).then(
      (result) => this.#answer(result),
      (error: unknown) => this.#fail(statusOfBug(this.#context, this.method, error)),
    )
    if (this.keepsNothing && isWorthGivingBack(message)) giveBackAfter(handled, message)
  }

  #answer(result: unknown): void {
    if (this.#done) return
    if (result instanceof Status) {
      this.#fail(result)
      return
    }
    let frame: Bytes
    try {
      frame = this.method.encode(result)
    } catch (error) {
      this.#fail(statusOfBug(this.#context, this.method, error))
      return
    }
    this.#finish(Code.OK)
    const metadata = this.story?.metadata
    const headers = metadata === undefined ? HEADERS : { ...HEADERS, ...metadata }
    this.#stream.sendAll(headers, frame, OK_TRAILERS)
  }

  #fail(status: Status): void {
    if (this.#done) return
    this.#finish(status.code)
    this.#stream.sendOnly(status.headersAlone())
  }

  #finish(code: CodeNumber): void {
    if (this.#done) return
    this.#done = true
    this.#context.slots?.release(this.#slot)
    if (this.#deadline !== undefined) this.#context.deadlines.cancel(this, this.#deadline)
    countHandled(this.#context, this.method, code)
    const nowMs = performance.now()
    const tookMs = nowMs - this.#beganMs
    this.#context.ended({ method: this.method, code, tookMs, story: this.story }, nowMs)
  }
}

/** Not when the call ends: a handler goes on though its client has left. */
function giveBackAfter(handled: Promise<unknown>, message: Bytes): void {
  void handled.then(() => giveBack(message))
}
