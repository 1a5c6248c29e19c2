/** The gateway's HTTP responses. Errors have the bodies and statuses of etcd 3.5. */

import { STATUS_CODES } from 'node:http'
import { Code, type CodeNumber, OK_TRAILERS, percentEncode, type Status } from '../grpc/status.ts'
import type { HeaderFields, TransportStream } from '../transport.ts'

export const OK_HEADERS: HeaderFields = {
  ':status': '200',
  'content-type': 'application/json',
  'grpc-metadata-content-type': 'application/grpc',
}

const HTTP_STATUSES: Readonly<Record<CodeNumber, number>> = {
  [Code.OK]: 200,
  [Code.CANCELLED]: 408,
  [Code.UNKNOWN]: 500,
  [Code.INVALID_ARGUMENT]: 400,
  [Code.DEADLINE_EXCEEDED]: 504,
  [Code.NOT_FOUND]: 404,
  [Code.ALREADY_EXISTS]: 409,
  [Code.PERMISSION_DENIED]: 403,
  [Code.RESOURCE_EXHAUSTED]: 429,
  [Code.FAILED_PRECONDITION]: 400,
  [Code.ABORTED]: 409,
  [Code.OUT_OF_RANGE]: 400,
  [Code.UNIMPLEMENTED]: 501,
  [Code.INTERNAL]: 500,
  [Code.UNAVAILABLE]: 503,
  [Code.DATA_LOSS]: 500,
  [Code.UNAUTHENTICATED]: 401,
}

/** Clients read either `error` or `message`, depending on the etcd version they were written for. */
export const errorBody = ({ code, message }: Status): string =>
  JSON.stringify({ error: message, code, message })

/** The last line of a stream that failed. Clients read either `grpc_code` or `code`. */
export function streamErrorBody({ code, message }: Status): string {
  const status = HTTP_STATUSES[code]
  const error = {
    grpc_code: code,
    http_code: status,
    message,
    http_status: STATUS_CODES[status],
    code,
  }
  return `${JSON.stringify({ error })}\n`
}

export function errorHeaders({ code, message }: Status): HeaderFields {
  return {
    ':status': String(HTTP_STATUSES[code]),
    'content-type': 'application/json',
    ...(code === Code.UNAUTHENTICATED && { 'www-authenticate': percentEncode(message) }),
  }
}

/** Sends a complete response. */
export function respond(stream: TransportStream, headers: HeaderFields, text: string): void {
  const body = Buffer.from(text)
  stream.sendResponse({ ...headers, 'content-length': String(body.length) }, body, OK_TRAILERS)
}
