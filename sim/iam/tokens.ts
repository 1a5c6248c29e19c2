/**
 * The token workload: endpoints issue, refresh, exchange and revoke tokens during faults, and an
 * attacker replays old refresh tokens. Every node must reject revoked credentials and accept valid
 * ones. All credentials belong to the bootstrap user.
 */

import type { AuditedTokenService } from '../../src/api/iam/tokens/audited-service.ts'
import type { PrincipalRef } from '../../src/core/iam/types.ts'
import { Status } from '../../src/rpc/grpc/status.ts'
import type { Violation } from '../engine/report.ts'
import type { RandomStream } from '../engine/world/random.ts'
import type { World } from '../engine/world/world.ts'
import { SessionModel, STALE_US, Validity } from './checkers/token-model.ts'
import { type Endpoint, type Endpoints, isRunning } from './endpoints.ts'

const OPERATIONS = 160
const THINK_TIME_US = 110_000
const POLL_INTERVAL_US = 200_000
/** Interval between verification passes over all nodes. */
const RETRY_US = 5_000_000
/** Longer than all retries of an endpoint together. */
const CALL_TIMEOUT_US = 15_000_000
const PEER = { address: '', certificate: undefined }
const OWNER: PrincipalRef = { kind: 'user', id: 'bootstrap' }
const NOTE = { actor: 'a run', action: 'iam:credential:put', target: '', source: '', reason: '' }

/** An access token or an API key. */
interface Credential {
  readonly text: string
  readonly validity: Validity
  /** Set for API keys. */
  readonly id?: string
}

/** `crashed`: the endpoint's shard died during the call. */
type CallResult<T> = { readonly response: T } | 'crashed' | 'timeout'

export class TokenWorkload {
  readonly #world: World
  readonly #endpoints: Endpoints
  readonly #random: RandomStream
  readonly #violations: Violation[] = []
  readonly #bootstrapSecrets: string[] = []
  readonly #issued: Credential[] = []
  readonly #sessions: SessionModel[] = []
  /** The time from which every node must accept the bootstrap credential. */
  #bootstrappedUs: number | undefined
  #operations = 0
  #pending = 0
  #stopped = false
  /** The lowest and highest wall clock offsets seen so far. */
  #minOffsetMs = Number.POSITIVE_INFINITY
  #maxOffsetMs = Number.NEGATIVE_INFINITY
  /** Conditions that were unmet in the last verification pass. */
  #unmetConditions: readonly string[] = ['tokens have not been verified yet']
  #isVerifying = false

  constructor(world: World, endpoints: Endpoints) {
    this.#world = world
    this.#endpoints = endpoints
    this.#random = world.randomness.stream('tokens', '')
  }

  start(): void {
    if (this.finished) return
    this.#schedule(THINK_TIME_US, () => this.start())
    this.#readClocks()
    const endpoint = this.#endpoints.pick(this.#random)
    if (endpoint === undefined) return
    if (this.#bootstrappedUs === undefined) {
      if (this.#pending === 0) this.#begin(() => this.#bootstrap(endpoint))
    } else if (this.#world.scheduler.nowUs > this.#bootstrappedUs) {
      // Concurrent first logins must agree on one signing key.
      if (this.#operations === 0)
        for (const each of this.#endpoints.running) this.#begin(() => this.#login(each))
      this.#operations++
      this.#begin(() => this.#runOperation(endpoint))
    }
  }

  get finished(): boolean {
    return this.#stopped || this.#operations >= OPERATIONS
  }

  stop(): void {
    this.#stopped = true
  }

  unmet(): readonly string[] {
    if (this.#pending > 0) return [`${this.#pending} token calls are still pending`]
    if (this.#unmetConditions.length > 0 && !this.#isVerifying) {
      this.#isVerifying = true
      this.#begin(async () => {
        this.#unmetConditions = await this.#verifyAll()
        this.#schedule(RETRY_US, () => {
          this.#isVerifying = false
        })
      })
    }
    return this.#unmetConditions
  }

  check(): readonly Violation[] {
    return this.#violations
  }

  /** Tries to obtain the cluster's bootstrap credential. */
  async #bootstrap(endpoint: Endpoint): Promise<void> {
    await this.#call(
      endpoint,
      endpoint.bootstrap.create('', (text) => this.#bootstrapSecrets.push(text) > 0),
    )
    for (const text of this.#bootstrapSecrets) {
      const client = await this.#call(endpoint, endpoint.tokens.clients.bySecret(text))
      if (typeof client === 'string' || !client.response.ok) continue
      this.#bootstrappedUs = this.#world.scheduler.nowUs + STALE_US
      this.#issued.push({ text, validity: new Validity() })
    }
  }

  #runOperation(endpoint: Endpoint): Promise<void> {
    const session = this.#pickIdleSession()
    const credential = this.#random.pick(this.#issued)
    const roll = this.#random.below(20)
    if (session === undefined || roll < 2) return this.#login(endpoint)
    if (roll < 3) return this.#createApiKey(endpoint)
    if (roll < 9) return this.#refresh(endpoint, session)
    if (roll < 10) return this.#replay(endpoint, session)
    if (roll < 11) return this.#logout(endpoint, session)
    if (roll < 13) return this.#revoke(endpoint, credential)
    if (roll < 15) return this.#exchange(endpoint, credential)
    return this.#authenticate(endpoint, credential).then(() => {})
  }

  /** Returns a random session that is not in use. */
  #pickIdleSession(): SessionModel | undefined {
    const idleSessions = this.#sessions.filter(({ isBusy }) => !isBusy)
    return idleSessions.length === 0 ? undefined : this.#random.pick(idleSessions)
  }

  async #login(endpoint: Endpoint): Promise<void> {
    const grant = await this.#call(endpoint, tokenService(endpoint).issueForFederated(OWNER, ''))
    if (typeof grant === 'string' || !grant.response.ok) return
    const { access, refresh } = grant.response.value
    const session = new SessionModel(refresh as string)
    this.#sessions.push(session)
    this.#issued.push({ text: access.token, validity: new Validity(session.validity) })
  }

  async #createApiKey(endpoint: Endpoint): Promise<void> {
    const createdMs = endpoint.node.setup.clock.wallMs()
    const spec = { principal: OWNER, label: '', scope: '', createdMs, expiresMs: 0 }
    const note = { ...NOTE, atMs: createdMs }
    const call = endpoint.tokens.credentials.create({ ...spec, publicKey: undefined }, note)
    const created = await this.#call(endpoint, call)
    if (typeof created === 'string' || !created.response.ok) return
    const { id, secret } = created.response.value
    this.#issued.push({ text: secret as string, validity: new Validity(), id })
  }

  /**
   * Refreshes a session, sometimes concurrently from two endpoints, like two processes that share a
   * login.
   */
  async #refresh(endpoint: Endpoint, session: SessionModel): Promise<void> {
    const other = this.#random.below(4) === 0 ? this.#endpoints.pick(this.#random) : undefined
    session.isBusy = true
    const endpoints = other === undefined ? [endpoint] : [endpoint, other]
    await Promise.all(
      endpoints.map((each) => this.#useRefreshToken(each, session, session.generation)),
    )
    session.isBusy = false
  }

  /** Replays a refresh token that was already used. */
  async #replay(endpoint: Endpoint, session: SessionModel): Promise<void> {
    if (session.generation < 2) return
    session.isBusy = true
    session.validity.markMaybeRevoked()
    await this.#useRefreshToken(endpoint, session, this.#random.between(1, session.generation - 1))
    session.isBusy = false
  }

  async #useRefreshToken(
    endpoint: Endpoint,
    session: SessionModel,
    generation: number,
  ): Promise<void> {
    const attempt = session.beginRefresh(generation, this.#world.scheduler.nowUs, this.#skewMs)
    const grant = await this.#call(endpoint, tokenService(endpoint).refresh(attempt.token, ''))
    // A call that timed out may still take effect later.
    if (grant === 'timeout') session.validity.markMaybeRevoked()
    if (typeof grant === 'string') return
    if (grant.response.ok) {
      const { access, refresh } = grant.response.value
      this.#report(
        endpoint,
        session.onAccepted(attempt, refresh as string, this.#world.scheduler.nowUs),
      )
      this.#issued.push({ text: access.token, validity: new Validity(session.validity) })
    } else if (grant.response.problem.reason === 'denied') {
      this.#report(endpoint, session.onRejected(attempt, this.#world.scheduler.nowUs))
    }
  }

  async #logout(endpoint: Endpoint, session: SessionModel): Promise<void> {
    session.isBusy = true
    const { token } = session.beginRefresh(
      session.generation,
      this.#world.scheduler.nowUs,
      this.#skewMs,
    )
    await this.#end(endpoint, session.validity, () => tokenService(endpoint).revoke(token))
    session.isBusy = false
  }

  async #revoke(endpoint: Endpoint, { text, validity, id }: Credential): Promise<void> {
    if (this.#bootstrapSecrets.includes(text)) return
    const atMs = endpoint.node.setup.clock.wallMs()
    await this.#end(endpoint, validity, () =>
      id === undefined
        ? tokenService(endpoint).revoke(text)
        : endpoint.tokens.credentials.remove(OWNER, id, { ...NOTE, atMs }),
    )
  }

  async #end(
    endpoint: Endpoint,
    validity: Validity,
    call: () => Promise<{ readonly ok: boolean }>,
  ): Promise<void> {
    validity.markMaybeRevoked()
    const ended = await this.#call(endpoint, call())
    if (typeof ended !== 'string' && ended.response.ok)
      validity.markRevoked(this.#world.scheduler.nowUs, endpoint)
  }

  /** Exchanges an API key or an access token for a new access token. */
  async #exchange(endpoint: Endpoint, { text, validity, id }: Credential): Promise<void> {
    const requestedUs = this.#world.scheduler.nowUs
    const grant = await this.#call(endpoint, this.#tokenFor(endpoint, text))
    if (typeof grant === 'string' || grant.response === undefined) return
    if (validity.mustBeRejected(endpoint, requestedUs))
      this.#report(endpoint, 'issued a token for a revoked credential')
    const from = id === undefined ? validity.parent : validity
    this.#issued.push({ text: grant.response, validity: new Validity(from) })
  }

  async #tokenFor(endpoint: Endpoint, secret: string): Promise<string | undefined> {
    const client = await endpoint.tokens.clients.bySecret(secret)
    const grant = client.ok ? await tokenService(endpoint).issueForClient(client.value, '') : client
    return grant.ok ? grant.value.access.token : undefined
  }

  /** Returns whether the credential is accepted, or undefined if there is no response. */
  async #authenticate(
    endpoint: Endpoint,
    { text, validity }: Credential,
  ): Promise<boolean | undefined> {
    const requestedUs = this.#world.scheduler.nowUs
    const request = { fields: { authorization: `Bearer ${text}` }, peer: PEER }
    const caller = await this.#call(
      endpoint,
      Promise.resolve(endpoint.tokens.authenticator.authenticate(request)),
    )
    if (typeof caller === 'string') return undefined
    const accepted = !(caller.response instanceof Status)
    if (accepted && validity.mustBeRejected(endpoint, requestedUs)) {
      this.#report(endpoint, `accepted a credential that was revoked at ${validity.revokedUs}`)
    }
    return accepted
  }

  /** After faults are healed, checks every credential on every node and refreshes every session. */
  async #verifyAll(): Promise<readonly string[]> {
    const unmetConditions: string[] = []
    for (const node of this.#world.members) {
      const endpoint = this.#endpoints.pickOn(node, this.#random)
      if (endpoint === undefined) return [`${node.name} is not running`]
      for (const credential of this.#issued) {
        const accepted = await this.#authenticate(endpoint, credential)
        const { isValid, revokedUs } = credential.validity
        if (isValid && !accepted) unmetConditions.push(`${node.name} rejects a valid token`)
        if (revokedUs !== undefined && accepted)
          unmetConditions.push(`${node.name} accepts a revoked token`)
      }
    }
    for (const session of this.#sessions) {
      const endpoint = this.#endpoints.pick(this.#random)
      if (endpoint !== undefined) await this.#useRefreshToken(endpoint, session, session.generation)
    }
    return [...new Set(unmetConditions)]
  }

  /** Waits for a call until it returns, its shard dies or it times out. */
  #call<T>(endpoint: Endpoint, call: Promise<T>): Promise<CallResult<T>> {
    const untilUs = this.#world.scheduler.nowUs + CALL_TIMEOUT_US
    return new Promise((resolve, reject) => {
      let settled = false
      const end = (result: CallResult<T>): void => {
        settled = true
        resolve(result)
      }
      call.then((response) => end({ response }), reject)
      const poll = (): void => {
        if (settled) return
        this.#world.microtasks.requestDrain()
        if (!isRunning(endpoint)) end('crashed')
        else if (this.#world.scheduler.nowUs > untilUs) end('timeout')
        else this.#schedule(POLL_INTERVAL_US, poll)
      }
      this.#schedule(POLL_INTERVAL_US, poll)
    })
  }

  #begin(runOperation: () => Promise<void>): void {
    this.#pending++
    this.#world.microtasks.requestDrain()
    runOperation()
      .catch((error: unknown) => {
        this.#violations.push({ invariant: 'thrown', message: String((error as Error).stack) })
      })
      .finally(() => {
        this.#pending--
      })
  }

  #readClocks(): void {
    const { nodes, scheduler } = this.#world
    const offsetsMs = nodes.map(({ setup }) => setup.clock.wallMs() - scheduler.nowUs / 1000)
    this.#minOffsetMs = Math.min(this.#minOffsetMs, ...offsetsMs)
    this.#maxOffsetMs = Math.max(this.#maxOffsetMs, ...offsetsMs)
  }

  get #skewMs(): number {
    this.#readClocks()
    return this.#maxOffsetMs - this.#minOffsetMs
  }

  #report(endpoint: Endpoint, message: string | undefined): void {
    if (message === undefined) return
    const atUs = this.#world.scheduler.nowUs
    this.#violations.push({
      invariant: 'tokens',
      message: `${endpoint.node.name}: ${message}`,
      atUs,
    })
  }

  #schedule(delayUs: number, run: () => void): void {
    this.#world.scheduler.after(delayUs, { node: '', kind: 'tokens' }, run)
  }
}

const tokenService = (endpoint: Endpoint): AuditedTokenService => endpoint.tokens.serviceFor('')
