/**
 * The JSON gateway: serves gRPC methods as POST requests with JSON bodies, as etcd does. It only
 * translates; the calls run in the gRPC server, behind its interceptors.
 */

import { parseTimeout } from '../grpc/deadlines.ts'
import { Code, Status } from '../grpc/status.ts'
import type { HeaderFields, StreamHandler, StreamReceiver, TransportStream } from '../transport.ts'
import type { JsonCall, JsonCallContext, JsonRoute } from './call.ts'
import { errorBody, errorHeaders, respond } from './responses.ts'
import { TurnBudget } from './turn-budget.ts'

export interface JsonGatewayOptions {
  /** Matches the start of the gateway's paths. */
  readonly prefix: RegExp
  /** The methods, by the rest of their path. */
  readonly routes: ReadonlyMap<string, JsonRoute>
  /** The gRPC server's limit of a request message. */
  readonly maxMessageBytes: number
  /** Starts a gRPC call. */
  readonly open: StreamHandler
}

/** Base64 needs 4/3. The rest is for field names and whitespace. */
const JSON_BYTES_PER_MESSAGE_BYTE = 2

const DISCARD: StreamReceiver = { data() {}, end() {}, drained() {}, aborted() {} }
const NOT_FOUND = new Status(Code.NOT_FOUND, 'Not Found')
const NOT_POST = new Status(Code.UNIMPLEMENTED, 'Method Not Allowed')
const FROM_BROWSER = new Status(
  Code.PERMISSION_DENIED,
  'requests from web pages are not accepted; other clients must not send an Origin header',
)

export class JsonGateway {
  readonly #options: JsonGatewayOptions
  readonly #context: JsonCallContext
  #Call: typeof JsonCall | undefined

  constructor(options: JsonGatewayOptions) {
    this.#options = options
    const maxJsonBytes = JSON_BYTES_PER_MESSAGE_BYTE * options.maxMessageBytes
    this.#context = { open: options.open, maxJsonBytes, budget: new TurnBudget() }
  }

  handles(path: string): boolean {
    return this.#options.prefix.test(path)
  }

  open(stream: TransportStream): StreamReceiver {
    const method = this.#route(stream.fields)
    if (method instanceof Status) {
      const headers = errorHeaders(method)
      if (stream.fields[':method'] === 'HEAD') stream.sendTrailersOnly(headers)
      else respond(stream, headers, errorBody(method))
      return DISCARD
    }
    if (this.#Call !== undefined) return new this.#Call(this.#context, method, stream)
    return this.#loadAndOpen(method, stream)
  }

  #route(fields: HeaderFields): JsonRoute | Status {
    // Browsers add this header to every POST, and a page cannot remove it. Comparing it with Host
    // would not be safe: a page can make its own host name resolve to this node.
    if (fields.origin !== undefined) return FROM_BROWSER
    const [path = ''] = (fields[':path'] ?? '').split('?', 1)
    const method = this.#options.routes.get(path.replace(this.#options.prefix, ''))
    if (method === undefined) return NOT_FOUND
    if (fields[':method'] !== 'POST') return NOT_POST
    const timeout = fields['grpc-timeout']
    if (timeout === undefined || parseTimeout(timeout) !== undefined) return method
    return new Status(Code.INVALID_ARGUMENT, `invalid grpc-timeout: ${timeout}`)
  }

  /** The JSON mapping takes about 100 ms to load, and most nodes never need it. */
  #loadAndOpen(method: JsonRoute, stream: TransportStream): StreamReceiver {
    let call: StreamReceiver | undefined
    let ended = false
    let aborted = false
    stream.pause()
    import('./call.ts').then(
      ({ JsonCall }) => {
        this.#Call = JsonCall
        if (aborted) return
        call = new JsonCall(this.#context, method, stream)
        if (ended) call.end()
        else stream.resume()
      },
      (error: unknown) => {
        const status = new Status(Code.INTERNAL, `cannot load the JSON gateway: ${error}`)
        respond(stream, errorHeaders(status), errorBody(status))
      },
    )
    return {
      data: (chunk) => call?.data(chunk),
      drained: () => call?.drained(),
      end() {
        ended = true
        call?.end()
      },
      aborted(reason) {
        aborted = true
        call?.aborted(reason)
      },
    }
  }
}
