/** The token of one WebSocket. Its operations go to the port with the latest that the gate has admitted. */

import { must } from '../../../base/assert.ts'
import { clientNameOf } from '../../../core/durable/end-users.ts'
import type {
  AttachRequest,
  CallRequest,
  ServiceProblem,
} from '../../../core/durable/operations.ts'
import type { CallAnswer } from '../../../core/durable/types.ts'
import { looksLikeJwt } from '../../../formats/iam/jwt.ts'
import { callerFields, endUserCallerOf, identityOf } from '../../access/gate.ts'
import type { Answer, Attached, Sink } from '../contracts.ts'
import { problem } from '../outcome.ts'
import type { ActorPort, Client } from '../port.ts'
import { GatedStream, methodOf } from '../port.ts'
import { problemOf } from '../status.ts'
import type { SocketServices } from './session.ts'
import { REQUEST_MS } from './session.ts'

const OTHER_CALLER = problem('unavailable', 'the new token is of another caller; open a new socket')
const IGNORED_TOKEN: ServiceProblem = {
  code: 'unauthenticated',
  text: 'this node would ignore the token, and skip authorize; set users.issuer and users.audience, or pass no token',
}

export interface SocketClient extends Client {
  /** Must close the socket. */
  onRevoked(problem: ServiceProblem): void
  /** `isAuthenticating` has become false. */
  onAuthenticated(): void
}

export class SocketLogin implements SocketServices {
  readonly #port: ActorPort
  readonly #client: SocketClient
  readonly #streams = new Set<GatedStream>()
  /** Has the token that the gate has last admitted. */
  #socket: GatedStream | undefined
  /** Has a token that the gate is looking at. */
  #pending: GatedStream | undefined

  constructor(port: ActorPort, client: SocketClient) {
    this.#port = port
    this.#client = client
  }

  /** While it is true, the session must get no message. So a socket has one pending login at most. */
  get isAuthenticating(): boolean {
    return this.#pending !== undefined
  }

  authenticate(...[token, answer]: Parameters<SocketServices['authenticate']>): void {
    const { peer, onRevoked, onAuthenticated } = this.#client
    const authorization = token === undefined ? '' : `Bearer ${token}`
    const fields = callerFields({ ...this.#client.fields, authorization })
    const socket = new GatedStream(methodOf('openSession'), { fields, peer }, onRevoked)
    const before = this.#socket
    const done: typeof answer = (outcome) => {
      this.#pending = undefined
      answer(outcome)
      onAuthenticated()
    }
    // Otherwise a user at its limit of connections could not renew.
    if (before !== undefined) before.isClosed = true
    this.#pending = socket
    this.#port.ask(socket, {}, (rejection) => {
      if (rejection !== undefined) return done({ ok: false, problem: problemOf(rejection) })
      // So that `close` ends it.
      this.#socket = socket
      if (before && clientNameOf(identityOf(before)) !== clientNameOf(identityOf(socket)))
        return done(OTHER_CALLER)
      if (socket.caller === undefined && looksLikeJwt(token ?? ''))
        return done({ ok: false, problem: IGNORED_TOKEN })
      const caller = endUserCallerOf(socket)
      if (caller === undefined) return done({ ok: true, value: {} })
      for (const stream of this.#streams) stream.caller = caller
      done({ ok: true, value: { user: caller.user, expiresInMs: caller.expiresMs - Date.now() } })
    })
  }

  readonly request: SocketServices['request'] = (name, request, bytes, done) => {
    const client = { ...this.#clientOf(bytes), timeoutMs: REQUEST_MS }
    if (name !== 'call') return this.#port.request(name, request, client, done)
    return this.#port.call(request as CallRequest, client, done as Answer<CallAnswer>)
  }

  attach(request: AttachRequest, sink: Sink): Attached {
    const subscription = this.#port.attach(request, this.#clientOf(request.input.length), sink)
    this.#streams.add(subscription.stream)
    const close = (): void => {
      this.#streams.delete(subscription.stream)
      subscription.close()
    }
    return { ...subscription, close }
  }

  spend(bytes: number): boolean {
    return endUserCallerOf(this.#socket as GatedStream)?.account.spend(bytes) === undefined
  }

  close(): void {
    for (const socket of [this.#socket, this.#pending]) if (socket) socket.isClosed = true
  }

  #clientOf(requestBytes: number): Client {
    const { fields, peer } = must(this.#socket, 'an operation follows a login')
    return { fields, peer, requestBytes }
  }
}
