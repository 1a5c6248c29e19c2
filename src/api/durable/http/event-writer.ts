/** Writes the responses of `Subscribe` as server-sent events. It holds nothing: backpressure reaches the call. */

import type { Bytes } from '../../../base/bytes.ts'
import { PREFIX_BYTES } from '../../../rpc/grpc/framing.ts'
import { OK_TRAILERS, type Status } from '../../../rpc/grpc/status.ts'
import type { HttpResponse } from '../../../rpc/http.ts'
import { respond, type StreamWriter } from '../../../rpc/json/route.ts'
import { SubscribeActorResponse } from '../../../rpc/proto/plasma/v1/actors.ts'
import { decodeMessage } from '../../../rpc/protobuf.ts'
import type { HeaderFields, TransportStream } from '../../../rpc/transport.ts'
import { type Problem, problem, problemOf, problemResponse } from './problems.ts'

/** The last header stops nginx from buffering. */
const HEADERS = { ':status': '200', 'content-type': 'text/event-stream', 'x-accel-buffering': 'no' }
const COMMENT = Buffer.from(':\n\n')
const ENDED = problem('unavailable', 'the stream has ended')
/** The last ID of a stream that fell behind. A request with it gets 410, which stops an `EventSource`. */
export const FELL_BEHIND_ID = 'fell-behind'
const RETRY_MS = 1000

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

/** The name of an actor's event starts with a letter. Without an `id`, the client keeps its position. */
function errorEvent(details: Problem, position?: string): string {
  const id = details.code === 'fell-behind' ? FELL_BEHIND_ID : position
  const fields = `retry: ${RETRY_MS}\nevent: $error\ndata: ${JSON.stringify(details)}\n\n`
  return id ? `id: ${id}\n${fields}` : fields
}

/**
 * The response to a subscription that fails before its first page. After any status but 200, an `EventSource` gives
 * up, and cannot show the body. So a failure that may pass is a stream with only its error, and so is the first
 * `fell-behind`.
 */
export function failureResponse(
  details: Problem,
  request: HeaderFields,
  headers: HeaderFields,
): HttpResponse {
  const position = request['last-event-id']
  const { code, status } = details
  const mayPass = code === 'overloaded' || (status >= 500 && code !== 'disabled')
  const isNews = code === 'fell-behind' && position !== FELL_BEHIND_ID
  if (!mayPass && !isNews) return problemResponse(details, headers)
  // By the standard, an event sets the position to the last ID of its own stream, even if there was none.
  const body = errorEvent(details, position)
  return { status: 200, type: HEADERS['content-type'], body, headers }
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
      this.#http.sendData(Buffer.from(errorEvent(details)))
      this.#http.sendTrailers(OK_TRAILERS)
    } else respond(this.#http, failureResponse(details, this.#http.fields, this.#headers))
  }

  discard(): void {}
}
