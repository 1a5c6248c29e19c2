/**
 * Connects a WebSocket's session to its node. Like the JSON gateway, it decides nothing: a call goes through the gRPC
 * server, and everything else is put to the gate as the stream of a gRPC method.
 */

import { CONNECT } from '../../../core/durable/connections.ts'
import { clientNameOf } from '../../../core/durable/end-users.ts'
import { looksLikeJwt } from '../../../formats/iam/jwt.ts'
import { frameOf } from '../../../rpc/grpc/framing.ts'
import type {
  InterceptedStream,
  MessageInterceptor,
  Rejection,
  Retained,
} from '../../../rpc/grpc/interceptor.ts'
import type { GrpcServer } from '../../../rpc/grpc/server.ts'
import { encodeFields, type MethodName } from '../../../rpc/grpc/service.ts'
import { Code, type CodeNumber, Status } from '../../../rpc/grpc/status.ts'
import {
  ActorsDefinition,
  CallActorRequest,
  CallActorResponse,
  type CallBatchResult,
} from '../../../rpc/proto/plasma/v1/actors.ts'
import { decodeMessage } from '../../../rpc/protobuf.ts'
import type { HeaderFields, Peer } from '../../../rpc/transport.ts'
import { callerFields, endUserCallerOf, identityOf } from '../../access/gate.ts'
import { CALL_PATH, CallStream } from '../call-batch.ts'
import { type Problem, problem, problemOf, thrownProblem } from '../http/problems.ts'
import type { DurableRouter } from '../router.ts'
import { DISABLED } from '../service.ts'
import type { ClientMessage } from './messages.ts'
import type { Answer, SocketServices, StreamMessage } from './session.ts'

export interface NodeServices {
  readonly server: GrpcServer
  readonly gate: MessageInterceptor
  /** Undefined if FlareDB is disabled. */
  readonly router: DurableRouter | undefined
}

const methodOf = (key: 'openSession' | 'call' | 'subscribe'): MethodName => ({
  service: ActorsDefinition.fullName,
  name: ActorsDefinition.methods[key].name,
})
const [AUTHENTICATE, CALL, SUBSCRIBE] = [
  methodOf('openSession'),
  methodOf('call'),
  methodOf('subscribe'),
]

/** A client that has no answer soon after this time takes its node for dead. */
const CALL_FIELDS = {
  ':method': 'POST',
  ':path': CALL_PATH,
  'content-type': 'application/grpc',
  'grpc-timeout': '4S',
}
const NO_SESSION = { session: Buffer.alloc(0), sequence: 0n, ackedBelow: 0n }
/** Nothing is ever added, because each operation is a stream of its own. */
const NONE_RETAINED = new Set<Retained>()
const OTHER_CALLER = problem('unavailable', 'the new token is of another caller; open a new socket')
const IGNORED_TOKEN = problem(
  'unauthenticated',
  'this node would ignore the token, and skip authorize; set users.issuer and users.audience, or pass no token',
)
const GATE_FAILED = new Status(Code.UNAVAILABLE, 'the credentials could not be checked')

/** What the gate sees of the socket, or of one of its operations. */
class GatedStream implements InterceptedStream {
  readonly method: MethodName
  readonly fields: HeaderFields
  readonly peer: Peer
  readonly retained = NONE_RETAINED
  caller: unknown
  granted: readonly unknown[] = []
  requestBytes = 0
  isClosed = false
  readonly #onAbort: (problem: Problem) => void

  constructor(
    method: MethodName,
    fields: HeaderFields,
    peer: Peer,
    onAbort: (problem: Problem) => void,
  ) {
    this.method = method
    this.fields = fields
    this.peer = peer
    this.#onAbort = onAbort
  }

  abort(status: Status): void {
    if (!this.isClosed) this.#onAbort(problemOf(status))
  }
}

export interface SocketClient {
  readonly peer: Peer
  /** Of the request that has opened the socket. */
  readonly fields: HeaderFields
  /** Must close the socket. */
  onRevoked(problem: Problem): void
  /** `isAuthenticating` has become false. */
  onAuthenticated(): void
}

export class NodeSocketServices implements SocketServices {
  readonly #node: NodeServices
  readonly #client: SocketClient
  readonly #streams = new Set<GatedStream>()
  /** Has the token that the gate has last admitted. */
  #socket: GatedStream | undefined
  /** Has a token that the gate is looking at. */
  #pending: GatedStream | undefined

  constructor(node: NodeServices, client: SocketClient) {
    this.#node = node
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
    const socket = new GatedStream(AUTHENTICATE, fields, peer, onRevoked)
    const before = this.#socket
    const done: typeof answer = (outcome) => {
      this.#pending = undefined
      answer(outcome)
      onAuthenticated()
    }
    // Otherwise a user at its limit of connections could not renew.
    if (before !== undefined) before.isClosed = true
    this.#pending = socket
    this.#ask(socket, {}, (rejection) => {
      if (rejection !== undefined) return done({ ok: false, problem: problemOf(rejection) })
      // So that `close` ends it.
      this.#socket = socket
      if (before && clientNameOf(identityOf(before)) !== clientNameOf(identityOf(socket)))
        return done({ ok: false, problem: OTHER_CALLER })
      if (socket.caller === undefined && looksLikeJwt(token ?? ''))
        return done({ ok: false, problem: IGNORED_TOKEN })
      const caller = endUserCallerOf(socket)
      if (caller === undefined) return done({ ok: true, value: {} })
      for (const stream of this.#streams) stream.caller = caller
      done({ ok: true, value: { user: caller.user, expiresInMs: caller.expiresMs - Date.now() } })
    })
  }

  call(message: ClientMessage<'call'>, done: Answer<string>): void {
    const { kind, key, name: handler, body: input, idempotencyKey = '', traceparent } = message
    const request = { kind, key, handler, input, idempotencyKey, traceparent, ...NO_SESSION }
    const fields = { ...CALL_FIELDS, ...this.#socket?.fields }
    const stream = new CallStream(fields, this.#client.peer, 0, (result) => done(outcomeOf(result)))
    const call = this.#node.server.open(stream)
    if (stream.isEnded) return
    call.data(frameOf(encodeFields(CallActorRequest, request)))
    call.end()
  }

  admit(...[message, onRevoked, done]: Parameters<SocketServices['admit']>): () => void {
    const { router } = this.#node
    const socket = this.#socket as GatedStream
    const method = message.type === 'watch' || message.type === 'connect' ? CALL : SUBSCRIBE
    // The client begins everything again on a new socket, but takes the end of one operation as final.
    const onAbort = (details: Problem): void =>
      details.code === 'unauthenticated' ? this.#client.onRevoked(details) : onRevoked(details)
    const stream = new GatedStream(method, socket.fields, this.#client.peer, onAbort)
    stream.requestBytes = message.body.length
    this.#ask(stream, requestOf(message), (rejection) => {
      if (rejection !== undefined || router === undefined)
        return done({ ok: false, problem: problemOf(rejection ?? DISABLED) })
      this.#streams.add(stream)
      if (endUserCallerOf(stream)) stream.caller = this.#socket?.caller
      done({ ok: true, value: { identity: identityOf(stream), router } })
    })
    return () => {
      stream.isClosed = true
      this.#streams.delete(stream)
    }
  }

  spend(bytes: number): boolean {
    return endUserCallerOf(this.#socket as GatedStream)?.account.spend(bytes) === undefined
  }

  close(): void {
    for (const socket of [this.#socket, this.#pending]) if (socket) socket.isClosed = true
  }

  /** Does not call back once the stream is closed. */
  #ask(stream: GatedStream, request: object, done: (rejection: Rejection) => void): void {
    const decided = (rejection: Rejection): void => {
      if (!stream.isClosed) done(rejection)
    }
    const decision = this.#node.gate.admit(stream, request)
    if (decision instanceof Promise) decision.then(decided, () => decided(GATE_FAILED))
    else decided(decision)
  }
}

function requestOf(message: StreamMessage): object {
  const { kind, key } = message
  if (message.type === 'connect') return { kind, key, handler: CONNECT }
  return message.type === 'watch' ? { kind, key, handler: message.name } : { kind, key }
}

function outcomeOf({ code, details, response }: CallBatchResult): Parameters<Answer<string>>[0] {
  if (code !== Code.OK)
    return { ok: false, problem: problemOf(new Status(code as CodeNumber, details)) }
  const { reply, exception } = decodeMessage(CallActorResponse, response)
  return exception ? { ok: false, problem: thrownProblem(exception) } : { ok: true, value: reply }
}
