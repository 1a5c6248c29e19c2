/** Writes the pushes of a subscription as server-sent events. It holds nothing. */

import type { Bytes } from '../../../base/bytes.ts'
import type { ClientPush } from '../../../core/durable/operations.ts'
import type { EventPage } from '../../../core/durable/types.ts'
import { OK_TRAILERS } from '../../../rpc/grpc/status.ts'
import type { HttpResponse } from '../../../rpc/http.ts'
import { respond } from '../../../rpc/json/route.ts'
import type { HeaderFields, TransportStream } from '../../../rpc/transport.ts'
import { HEARTBEAT_MS } from '../client-subscription.ts'
import type { Sink } from '../contracts.ts'
import { detailsOf, type Problem, problemResponse } from './problems.ts'

/** The last header stops nginx from buffering. */
const HEADERS = { ':status': '200', 'content-type': 'text/event-stream', 'x-accel-buffering': 'no' }
const COMMENT = Buffer.from(':\n\n')
/** The last ID of a stream that fell behind. A request with it gets 410, which stops an `EventSource`. */
export const FELL_BEHIND_ID = 'fell-behind'
const RETRY_MS = 1000

/** Subscribers at the same position get the same page. */
const texts = new WeakMap<EventPage, Bytes>()

function render(page: EventPage): Bytes {
  // Neither a name nor JSON from `stringify` has a line break.
  const events = page.events.map(
    ({ number, name, data }) => `id: ${number}\nevent: ${name}\ndata: ${data}\n\n`,
  )
  const text = events.length === 0 ? COMMENT : Buffer.from(events.join(''))
  texts.set(page, text)
  return text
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

export class EventWriter implements Sink {
  isCongested = false
  readonly #http: TransportStream
  readonly #headers: HeaderFields
  /** Set by the first page. */
  #heartbeat: NodeJS.Timeout | undefined

  constructor(http: TransportStream, headers: HeaderFields) {
    this.#http = http
    this.#headers = headers
  }

  push(push: ClientPush): void {
    if (push.type === 'events') this.#write(push.page)
    if (push.type === 'ended') this.#end(detailsOf(push.problem))
  }

  close(): void {
    clearInterval(this.#heartbeat)
  }

  #write(page: EventPage): void {
    if (this.#heartbeat === undefined) {
      this.#heartbeat = setInterval(() => this.isCongested || this.#send(COMMENT), HEARTBEAT_MS)
      this.#heartbeat.unref()
      this.#http.sendHeaders({ ...HEADERS, ...this.#headers })
      // An ID without data is no event, but the client resumes after it.
      this.#send(Buffer.from(`id: ${page.last - page.events.length}\n\n`))
    }
    this.#send(texts.get(page) ?? render(page))
  }

  #send(text: Bytes): void {
    this.isCongested = !this.#http.sendData(text)
  }

  #end(details: Problem): void {
    this.close()
    if (this.#heartbeat === undefined) {
      respond(this.#http, failureResponse(details, this.#http.fields, this.#headers))
      return
    }
    this.#send(Buffer.from(errorEvent(details)))
    this.#http.sendTrailers(OK_TRAILERS)
  }
}
