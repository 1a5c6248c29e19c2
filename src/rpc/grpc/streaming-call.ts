/**
 * A call of many messages in either direction. Headers go out with the first message or, when the guard
 * let the call in, at once, so that a client waiting for them knows that it was heard.
 */

import type { Caller } from '../../api/gate/caller.ts'
import type { Verdict } from '../../api/gate/gate.ts'
import type { Standing } from '../../api/gate/standing-calls.ts'
import type { Bytes } from '../../base/bytes.ts'
import type { Slot } from '../connection-slots.ts'
import type { Peer } from '../peer.ts'
import type { DoorStream, Fields, Gone, StreamReceiver } from '../transport.ts'
import {
  type CallContext,
  CLOSING,
  countHandled,
  EXPIRED,
  type Expiring,
  statusOfBug,
  statusOfMalformed,
} from './call-context.ts'
import { MessageDeframer } from './message-frames.ts'
import type { Method, StreamingCall, StreamingHandler, StreamingListener } from './service.ts'
import { Code, type CodeNumber, HEADERS, OK_TRAILERS, Status } from './status.ts'

const CUT_OFF = new Status(Code.INTERNAL, 'unexpected EOF')

export class RunningStream implements StreamReceiver, StreamingCall<unknown>, Standing, Expiring {
  readonly fields: Fields
  readonly peer: Peer
  readonly method: Method
  caller: Caller | undefined
  granted: Standing['granted'] = []
  readonly retained = new Set<Standing['granted']>()
  readonly #context: CallContext
  readonly #stream: DoorStream
  readonly #deframer: MessageDeframer
  /** Of the counter: put together once, not for each message. */
  readonly #sentName: string
  #listener: StreamingListener<unknown> | undefined
  #deadline: number | undefined
  #slot: Slot | undefined
  #halfClosed = false
  #endHeard = false
  #headersSent = false
  #slowReader = false
  #heldByHandler = false
  /** A message waits for the gate; those behind it wait too. */
  #heldByGate = false
  #done = false

  constructor(
    context: CallContext,
    method: Method,
    stream: DoorStream,
    timeoutMs: number | undefined,
  ) {
    this.fields = stream.fields
    this.peer = stream.peer
    this.#context = context
    this.method = method
    this.#sentName = `grpc_server_msg_sent_total{${method.labels}}`
    this.#stream = stream
    this.#deframer = new MessageDeframer(context.maxMessageBytes, this.fields['grpc-encoding'])
    if (timeoutMs !== undefined) this.#deadline = context.deadlines.set(this, timeoutMs)
  }

  get isOver(): boolean {
    return this.#done
  }

  refuse(status: Status): void {
    this.#cut(status)
  }

  retain(): () => void {
    const { granted } = this
    this.retained.add(granted)
    return () => this.retained.delete(granted)
  }

  /** The server goes away. */
  stop(): void {
    this.#cut(CLOSING)
  }

  /** Asks the guard, then lets the handler listen. Until then, the request waits. */
  begin(handler: StreamingHandler<unknown, unknown>): void {
    this.#context.running.add(this)
    const verdict = this.#context.guard(this.fields, this.method)
    if (verdict === undefined) this.#enter(handler)
    else if (verdict instanceof Status) this.finish(verdict)
    else {
      verdict.then(
        (status) => (status ? this.finish(status) : this.#enter(handler)),
        (error: unknown) => this.finish(statusOfBug(this.#context, this.method, error)),
      )
    }
  }

  data(chunk: Bytes): void {
    if (this.#done) return
    this.#deframer.add(chunk)
    this.#takeMessages()
  }

  /** The client sends no more. */
  end(): void {
    if (this.#done) return
    this.#halfClosed = true
    this.#hearEnd()
  }

  /** Once, and behind all messages. */
  #hearEnd(): void {
    if (!this.#halfClosed || this.#endHeard || !this.#listener || this.#held || this.#done) return
    this.#endHeard = true
    if (this.#deframer.partial) this.finish(CUT_OFF)
    else this.#tell((listener) => listener.halfClosed())
  }

  drained(): void {
    this.#slowReader = false
    this.#holdOrNot()
    if (!this.#done) this.#tell((listener) => listener.drained())
  }

  gone(why: Gone): void {
    this.#leave(why === 'reset-by-peer' ? Code.CANCELLED : Code.UNAVAILABLE)
  }

  expired(): void {
    this.#deadline = undefined
    this.#cut(EXPIRED)
  }

  send(message: unknown): boolean {
    return this.#done || this.sendFrame(this.method.encode(message))
  }

  sendFrame(frame: Bytes): boolean {
    if (this.#done) return true
    if (!this.#headersSent) this.#sendHeaders()
    this.#context.meter.count(this.#sentName)
    const room = this.#stream.sendData(frame)
    // Who does not read its answers may not ask for more.
    if (!room) {
      this.#slowReader = true
      this.#holdOrNot()
    }
    return room
  }

  hold(on: boolean): void {
    this.#heldByHandler = on
    this.#holdOrNot()
    if (!on) this.#goOn()
  }

  get #held(): boolean {
    return this.#heldByHandler || this.#heldByGate
  }

  #holdOrNot(): void {
    if (this.#slowReader || this.#held) this.#stream.pause()
    else this.#stream.resume()
  }

  finish(status?: Status): void {
    if (this.#done) return
    this.#settle(status?.code ?? Code.OK)
    if (status && !this.#headersSent) this.#stream.sendOnly(status.headersAlone())
    else {
      if (!this.#headersSent) this.#sendHeaders()
      this.#stream.sendTrailers(status?.trailers() ?? OK_TRAILERS)
    }
  }

  #enter(handler: StreamingHandler<unknown, unknown>): void {
    if (this.#done) return
    this.#sendHeaders()
    this.#listener = handler(this)
    this.#goOn()
  }

  /** What came while nobody listened, or while messages were held. */
  #goOn(): void {
    this.#takeMessages()
    this.#hearEnd()
  }

  #sendHeaders(): void {
    this.#headersSent = true
    this.#stream.sendHeaders(HEADERS)
  }

  #takeMessages(): void {
    while (this.#listener && !this.#done && !this.#held) {
      const next = this.#deframer.next()
      if (next === undefined) return
      if (next instanceof Status) this.#cut(next)
      else this.#takeMessage(next)
    }
  }

  #takeMessage(bytes: Bytes): void {
    let request: unknown
    try {
      request = this.method.decode(bytes)
    } catch (error) {
      this.#cut(statusOfMalformed(error))
      return
    }
    this.#context.meter.count(`grpc_server_msg_received_total{${this.method.labels}}`)
    const verdict = this.#context.gate.admit(this, request)
    if (verdict instanceof Promise) this.#await(verdict, request)
    else this.#deliver(request, verdict)
  }

  #deliver(request: unknown, rejection: Verdict): void {
    if (rejection === undefined && !this.#done) {
      this.#slot ??= this.#context.slots?.acquire(this.peer.connection)
    }
    this.#tell((listener) => {
      if (rejection === undefined) listener.message(request)
      else if (!listener.rejected?.(request, rejection)) this.#cut(rejection)
    })
  }

  #await(verdict: Promise<Verdict>, request: unknown): void {
    this.#heldByGate = true
    this.#holdOrNot()
    verdict.then(
      (status) => {
        this.#heldByGate = false
        this.#holdOrNot()
        this.#deliver(request, status)
        this.#goOn()
      },
      (error: unknown) => this.#cut(statusOfBug(this.#context, this.method, error)),
    )
  }

  #tell(what: (listener: StreamingListener<unknown>) => void): void {
    if (!this.#listener) return
    try {
      what(this.#listener)
    } catch (error) {
      this.#cut(statusOfBug(this.#context, this.method, error))
    }
  }

  /** Ends the call against its handler's will. */
  #cut(status: Status): void {
    if (this.#done) return
    const listener = this.#listener
    this.finish(status)
    this.#listener = undefined
    listener?.gone()
  }

  #leave(code: CodeNumber): void {
    if (this.#done) return
    this.#settle(code)
    const listener = this.#listener
    this.#listener = undefined
    listener?.gone()
  }

  #settle(code: CodeNumber): void {
    this.#done = true
    this.#context.slots?.release(this.#slot)
    this.#context.running.delete(this)
    if (this.#deadline !== undefined) this.#context.deadlines.cancel(this, this.#deadline)
    countHandled(this.#context, this.method, code)
  }
}
