/**
 * Takes the requests with a token of the application's identity provider away from the node's own gate. It
 * verifies the token, applies the user's limits, and lets it reach only actors, whose `authorize` decides the rest.
 */

import { GenerationCache } from '../../base/generation-cache.ts'
import { isRepair } from '../../core/durable/iam.ts'
import { checkSize, MAX_CLAIMS_BYTES } from '../../core/durable/limits.ts'
import { type RateLimit, RateLimiter } from '../../core/iam/rate-limiter.ts'
import { isSubject, NO_SUBJECT } from '../../core/iam/token/federation.ts'
import { looksLikeJwt } from '../../formats/iam/jwt.ts'
import type { InterceptedCall, InterceptedStream, Rejection } from '../../rpc/grpc/interceptor.ts'
import { Code, Status } from '../../rpc/grpc/status.ts'
import { ActorsDefinition } from '../../rpc/proto/plasma/v1/actors.ts'
import { type EndUserCaller, endUserCallerOf, type Gate, trustPeer } from '../access/gate.ts'
import { statusOf } from '../durable/status.ts'
import { bearerCredentialOf } from '../iam/tokens/authenticator.ts'
import type { TokenDeps } from '../iam/tokens/deps.ts'
import { unverifiedIssuerOf } from '../iam/tokens/id-token.ts'
import { IssuerKeys } from '../iam/tokens/issuer-keys.ts'
import { isStream } from './open-streams.ts'
import { WaitingCalls } from './waiting-calls.ts'

/** The `users` section of the config. */
export interface EndUserConfig {
  readonly issuer: string
  readonly audience: string
  readonly jwks?: string | undefined
  readonly requestsPerSecond: number
  readonly connections: number
}

export interface EndUserOptions
  extends EndUserConfig,
    Pick<TokenDeps, 'clock' | 'fetch' | 'meter'> {
  /** That of the cluster's own tokens. */
  readonly ownIssuer: string
}

const { fullName, methods } = ActorsDefinition
const OPEN_METHODS: readonly string[] = [methods.openSession, methods.call, methods.subscribe].map(
  ({ name }) => name,
)
/** A request counts once more for each multiple of this size. */
const REQUEST_UNIT_BYTES = 16 * 1024
const BURST_SECONDS = 2
/** Per generation. */
const CACHED_TOKENS = 2048
/** A token is verified again after this long, because the issuer may have withdrawn its key. */
const CACHE_MS = 300_000
const SWEEP_MS = 1000

const unauthenticated = (text: string): Status => new Status(Code.UNAUTHENTICATED, text)
const EXPIRED = unauthenticated('the token has expired')
const CLOSED = statusOf('denied', 'an end user can only call actors and subscribe to them')

export const withEndUsers = (gate: Gate, options: EndUserOptions | undefined): Gate =>
  options === undefined ? gate : new EndUserGate(gate, options)

/** What is known of a token: a verified user, or that it is one of the cluster's own. */
interface Known {
  readonly caller: EndUserCaller | undefined
  readonly untilMs: number
}

class EndUserGate implements Gate {
  readonly #gate: Gate
  readonly #options: EndUserOptions
  readonly #keys: IssuerKeys
  readonly #tokens = new GenerationCache<Known>(CACHED_TOKENS)
  readonly #waiting = new WaitingCalls()
  readonly #requests = new RateLimiter()
  readonly #rate: RateLimit
  /** By user. */
  readonly #streams = new Map<string, Set<InterceptedStream>>()

  constructor(gate: Gate, options: EndUserOptions) {
    const { issuer, jwks, requestsPerSecond } = options
    this.#gate = gate
    this.#options = options
    this.#keys = new IssuerKeys(
      { issuer, jwks, origins: [new URL(jwks ?? issuer).origin] },
      options,
    )
    this.#rate = { burst: BURST_SECONDS * requestsPerSecond, intervalMs: 1000 / requestsPerSecond }
    setInterval(() => this.#sweep(), SWEEP_MS).unref()
  }

  admit(call: InterceptedCall, request: unknown): Rejection | Promise<Rejection> {
    const token = bearerCredentialOf(call.fields)
    if (token === undefined || !looksLikeJwt(token)) return this.#gate.admit(call, request)
    const known = this.#tokens.get(token)
    if (known === undefined || known.untilMs <= this.#nowMs)
      return this.#admitNew(token, call, request)
    return known.caller
      ? this.#admitUser(known.caller, call, request)
      : this.#gate.admit(call, request)
  }

  identify(call: Pick<InterceptedCall, 'fields' | 'peer'>): void {
    if (this.#tokens.get(bearerCredentialOf(call.fields) ?? '')?.caller) trustPeer(call.peer)
    else this.#gate.identify?.(call)
  }

  get #nowMs(): number {
    return this.#options.clock.wallMs()
  }

  #admitNew(token: string, call: InterceptedCall, request: unknown) {
    const { issuer, ownIssuer } = this.#options
    const claimed = unverifiedIssuerOf(token)
    if (claimed === issuer) {
      return this.#waiting.decideAfter(call, this.#verify(token), (caller) =>
        caller instanceof Status
          ? this.#refuse('token', caller)
          : this.#admitUser(caller, call, request),
      )
    }
    if (claimed === ownIssuer) this.#remember(token, undefined)
    else if (call.method.service === fullName)
      return this.#refuse(
        'token',
        unauthenticated(`the token is not a JWT of the issuer ${issuer}`),
      )
    return this.#gate.admit(call, request)
  }

  async #verify(token: string): Promise<EndUserCaller | Status> {
    const verified = await this.#keys.verify(token, this.#options.audience)
    if (!verified.ok) {
      const { text, lacksKeys } = verified.problem
      return lacksKeys ? statusOf('unavailable', text) : unauthenticated(text)
    }
    const { sub: id, exp } = verified.value
    const claims = JSON.stringify(verified.value)
    const tooLarge = checkSize("the token's payload", claims, MAX_CLAIMS_BYTES)
    if (!isSubject(id) || tooLarge) return unauthenticated(tooLarge ?? NO_SUBJECT)
    const spend = (bytes: number): boolean => this.#spend(id, bytes)
    const caller = { user: { id, claims }, expiresMs: Number(exp) * 1000, spend }
    this.#remember(token, caller)
    return caller
  }

  #remember(token: string, caller: EndUserCaller | undefined): void {
    if (token.length <= 2 * MAX_CLAIMS_BYTES)
      this.#tokens.set(token, { caller, untilMs: this.#nowMs + CACHE_MS })
  }

  #admitUser(caller: EndUserCaller, call: InterceptedCall, request: unknown): Rejection {
    const { service, name } = call.method
    const { handler = '' } = request as { readonly handler?: string }
    if (caller.expiresMs <= this.#nowMs) return this.#refuse('token', EXPIRED)
    if (service !== fullName || !OPEN_METHODS.includes(name) || isRepair(handler))
      return this.#refuse('closed', CLOSED)
    if (!caller.spend(call.requestBytes ?? 0)) {
      const rate = `${this.#options.requestsPerSecond} requests per second`
      return statusOf('overloaded', `a user may send ${rate}; see users.requestsPerSecond`)
    }
    call.caller = caller
    trustPeer(call.peer)
    return isStream(call) ? this.#addStream(caller.user.id, call) : undefined
  }

  #spend(id: string, bytes: number): boolean {
    const nowMs = this.#options.clock.monotonicMs()
    if (this.#requests.isExhausted(id, this.#rate, nowMs)) {
      this.#count('rate')
      return false
    }
    for (let left = bytes; left >= 0; left -= REQUEST_UNIT_BYTES)
      this.#requests.add(id, this.#rate, nowMs)
    return true
  }

  #addStream(id: string, call: InterceptedStream): Rejection {
    const { connections } = this.#options
    const streams = this.#streams.get(id) ?? new Set()
    if (streams.size >= connections)
      for (const each of streams) if (each.isClosed) streams.delete(each)
    if (streams.size >= connections) {
      const text = `a user may have ${connections} sockets, connections, subscriptions, watches and streams; see users.connections`
      return this.#refuse('connections', statusOf('overloaded', text))
    }
    this.#streams.set(id, streams.add(call))
    return undefined
  }

  /** Ends the streams whose token has expired. */
  #sweep(): void {
    const nowMs = this.#nowMs
    for (const [id, streams] of this.#streams) {
      for (const call of streams) {
        const isExpired = (endUserCallerOf(call)?.expiresMs ?? 0) <= nowMs
        if (isExpired && !call.isClosed) call.abort(EXPIRED)
        if (call.isClosed) streams.delete(call)
      }
      if (streams.size === 0) this.#streams.delete(id)
    }
  }

  #refuse(reason: string, status: Status): Status {
    this.#count(reason)
    return status
  }

  #count(reason: string): void {
    this.#options.meter.count(`plasma_actor_users_refused_total{reason="${reason}"}`)
  }
}
