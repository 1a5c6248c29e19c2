/** A request over HTTP as the gate sees a call: its headers are the metadata. */

import type { IncomingMessage } from 'node:http'
import type { Call } from '../../../rpc/grpc/service.ts'
import { SocketPeer } from '../../../rpc/peer.ts'
import type { Asking } from '../../gate/gate.ts'

export const askingBy = (
  request: IncomingMessage,
  method: Asking['method'],
  requestBytes: number,
): Asking & Call => ({
  method,
  fields: fieldsOf(request),
  peer: new SocketPeer(request.socket),
  caller: undefined,
  story: undefined,
  requestBytes,
})

/** Headers that came once. */
const fieldsOf = ({ headers }: IncomingMessage): Readonly<Record<string, string>> =>
  Object.fromEntries(
    Object.entries(headers).flatMap(([name, value]) =>
      typeof value === 'string' ? [[name, value]] : [],
    ),
  )
