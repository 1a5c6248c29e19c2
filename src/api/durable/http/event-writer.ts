/** Writes the responses of `Subscribe` as server-sent events. It holds nothing: backpressure reaches the call. */

import type { Bytes } from '../../../base/bytes.ts'
import { PREFIX_BYTES } from '../../../rpc/grpc/framing.ts'
import { OK_TRAILERS, type Status } from '../../../rpc/grpc/status.ts'
import { respond, type StreamWriter } from '../../../rpc/json/route.ts'
import { SubscribeActorResponse } from '../../../rpc/proto/plasma/v1/actors.ts'
import { decodeMessage } from '../../../rpc/protobuf.ts'
import type { HeaderFields, TransportStream } from '../../../rpc/transport.ts'
import { problem, problemOf, problemResponse } from './problems.ts'

/** The last header stops nginx from buffering. */
const HEADERS = { ':status': '200', 'content-type': 'text/event-stream', 'x-accel-buffering': 'no' }
const COMMENT = Buffer.from(':\n\n')
const ENDED = problem('unavailable', 'the stream has ended')

interface Page {
  /** The number before its first event. */
  readonly after: number
  readonly text: Bytes
}

/** Subscribers at the same position get the same frame. */
const pages = new WeakMap<Bytes, Page>()

function render(frame: Bytes): Page {
  const { events, last } = decodeMessage(SubscribeActorResponse, frame.subarray(PREFIX_BYTES))
  if (events.length === 0) return { after: last, text: COMMENT }
  // Neither a name nor JSON from `stringify` has a line break.
  const texts = events.map(
    ({ number, name, data }) => `id: ${number}\nevent: ${name}\ndata: ${data}\n\n`,
  )
  const page = { after: last - events.length, text: Buffer.from(texts.join('')) }
  pages.set(frame, page)
  return page
}

export class EventWriter implements StreamWriter {
  readonly drained: () => void
  readonly #http: TransportStream
  readonly #headers: HeaderFields
  #hasStarted = false

  constructor(http: TransportStream, headers: HeaderFields, onDrained: () => void) {
    this.drained = onDrained
    this.#http = http
    this.#headers = headers
  }

  /** `Subscribe` sends each message in one piece. */
  write(frame: Bytes): boolean {
    const { after, text } = pages.get(frame) ?? render(frame)
    if (!this.#hasStarted) {
      this.#hasStarted = true
      this.#http.sendHeaders({ ...HEADERS, ...this.#headers })
      // An ID without data is no event, but the client resumes after it.
      this.#http.sendData(Buffer.from(`id: ${after}\n\n`))
    }
    return this.#http.sendData(text)
  }

  end(error: Status | undefined): void {
    const details = error === undefined ? ENDED : problemOf(error)
    if (this.#hasStarted) {
      // The name of an actor's event starts with a letter.
      this.#http.sendData(Buffer.from(`event: $error\ndata: ${JSON.stringify(details)}\n\n`))
      this.#http.sendTrailers(OK_TRAILERS)
    } else respond(this.#http, problemResponse(details, this.#headers))
  }

  discard(): void {}
}
