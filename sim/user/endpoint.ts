/**
 * Connects simulated clients to the production `ActorService`. A client's identity is taken on trust, so its requests
 * pass through neither the authorization gate nor a rate limit.
 */

import { indexesOf } from '../../src/actors/durable/code/index-entries.ts'
import type { DurableActor } from '../../src/actors/durable/definition.ts'
import type { ActorRouter, Origin } from '../../src/api/durable/contracts.ts'
import { ActorService } from '../../src/api/durable/service.ts'
import type { Sessions } from '../../src/api/durable/session-signer.ts'
import { REQUEST_MS, type SocketServices } from '../../src/api/durable/socket/session.ts'
import { NOOP_METER } from '../../src/base/ports.ts'
import type { TransportOutcome, TransportReplies } from '../../src/client/actors/transport.ts'
import { decodeAnswer } from '../../src/client/actors/transport.ts'
import type { RequestName, Requests } from '../../src/core/durable/operations.ts'
import type { CallAnswer, ClientIdentity } from '../../src/core/durable/types.ts'
import type { Timestamp } from '../../src/core/flaredb/region/types.ts'
import { timestamp } from '../../src/core/flaredb/region/types.ts'
import { SESSION_BYTES } from '../../src/formats/actors.ts'

/** The thread that serves a client, or the model. */
export interface Endpoint {
  readonly service: ActorService
  isRunning(): boolean
}

export const sessionOf = (text: string): Timestamp => timestamp(BigInt(`0x0${text}`))

/** No client of a simulation guesses another's session. */
const UNSIGNED: Sessions = {
  sign: (session) => session.toString(16).padStart(2 * SESSION_BYTES, '0'),
  verify: sessionOf,
}

export function serviceOf(router: ActorRouter, actors: readonly DurableActor[]): ActorService {
  const kinds = new Map(
    actors.map((each) => [each.kind, { ...each, indexIds: indexesOf(each).ids }]),
  )
  return new ActorService({ router, sessions: UNSIGNED, kinds: () => kinds, meter: NOOP_METER })
}

const originOf = (identity: ClientIdentity, timeoutMs: number): Origin => ({
  identity,
  timeoutMs,
  requestBytes: 0,
  isClosed: false,
})

/** Serves an operator's request, as gRPC would. */
export function serve<Name extends RequestName>(
  service: ActorService,
  [name, request]: readonly [Name, Requests[Name]],
  timeoutMs: number,
  done: (outcome: TransportOutcome<TransportReplies[Name]>) => void,
): void {
  service.request(name, request, originOf({}, timeoutMs), (outcome) => {
    const isAnswer = name === 'call' && outcome.ok
    const decoded = isAnswer ? decodeAnswer(outcome.value as CallAnswer) : outcome
    done(decoded as TransportOutcome<TransportReplies[Name]>)
  })
}

export function socketServices(service: ActorService, identity: ClientIdentity): SocketServices {
  const origin = originOf(identity, REQUEST_MS)
  return {
    authenticate: (_, done) => done({ ok: true, value: identity }),
    request(name, request, _bytes, done) {
      service.request(name, request, origin, done)
      return { close() {} }
    },
    attach: (request, sink) => service.attach(request, origin, sink),
    spend: () => true,
  }
}
