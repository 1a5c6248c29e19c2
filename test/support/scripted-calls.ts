/** The calls of FlareDB's client, with a function in place of the server. */

import type { Bytes } from '../../src/base/bytes.ts'
import { Endpoints } from '../../src/client/endpoints.ts'
import { Calls } from '../../src/client/flaredb/calls.ts'

/** `respond` gets the name of the method and the encoded request, and encodes the response. */
export function callsTo(respond: (name: string, request: Bytes) => Promise<Bytes>): Calls {
  const calls = new Calls(
    new Endpoints({ endpoints: ['127.0.0.1:1'], tls: undefined, timeoutMs: 0 }),
  )
  calls.read = async (_service, { name, requestType, responseType }, request) =>
    responseType.decode(await respond(name, requestType.encode(request).finish()))
  calls.write = calls.read
  return calls
}
