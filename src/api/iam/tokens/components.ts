/** Assembles the token components of one thread. */

import type { Clock, Meter } from '../../../base/ports.ts'
import { FailedLogins } from '../../../base/rate-limiter.ts'
import { RECORD_DEFAULTS } from '../../../core/iam/audit/record.ts'
import { mayDelegate } from '../../../core/iam/policy/credentials.ts'
import { type Grantor, mayOnRecord } from '../../../core/iam/policy/escalation.ts'
import { isActive } from '../../../core/iam/policy/record-source.ts'
import { TokenCache } from '../../../core/iam/token/cache.ts'
import { parseScope } from '../../../core/iam/token/scope.ts'
import type { AuditClient } from '../state/audit-client.ts'
import type { PolicyCache } from '../state/policy-cache.ts'
import { TokenMinter, TokenVerifier } from './access-tokens.ts'
import { AuditedTokenService, type TokenAuditor } from './audited-service.ts'
import { TokenAuthenticator } from './authenticator.ts'
import type { Bootstrap } from './bootstrap.ts'
import { ClientAuthenticator } from './client-authenticator.ts'
import { Credentials } from './credentials.ts'
import type { ScopedPrincipal, TokenDeps, TokenPolicy } from './deps.ts'
import { Federation, Issuers } from './federation.ts'
import { Keyring } from './keyring.ts'
import { decodeTokenChange } from './records.ts'
import { Revoker } from './revoker.ts'
import { TokenService } from './service.ts'
import { Sessions } from './sessions.ts'
import { WriteLimits } from './write-limits.ts'

interface TokenComponentsDeps extends TokenDeps {
  readonly recordEvent: TokenAuditor
}

export class TokenComponents {
  readonly issuer: string
  readonly randomBytes: TokenDeps['randomBytes']
  readonly keyring: Keyring
  readonly credentials: Credentials
  readonly authenticator: TokenAuthenticator
  /** For backups only: it also decides by a stale policy. */
  readonly lastKnownAuthenticator: TokenAuthenticator
  readonly clients: ClientAuthenticator
  readonly federation: Federation
  readonly issuers: Issuers
  readonly revoker: Revoker
  readonly service: TokenService
  readonly #deps: TokenComponentsDeps
  readonly #failures = new FailedLogins()

  constructor(deps: TokenComponentsDeps) {
    const keyring = new Keyring(deps)
    const limits = new WriteLimits(deps.clock)
    const revoker = new Revoker({ ...deps, limits })
    const credentials = new Credentials({ ...deps, revoker, limits })
    const verifier = new TokenVerifier(deps, keyring)
    const sessions = new Sessions({ ...deps, keyring, revoker })
    this.#deps = deps
    this.issuer = deps.issuer
    this.randomBytes = deps.randomBytes
    this.keyring = keyring
    this.credentials = credentials
    this.revoker = revoker
    this.authenticator = new TokenAuthenticator({ ...deps, verifier, keyring, credentials })
    const { isActive, isAllowed, mayActFor } = deps.policy
    const policy = { isActive, isAllowed, mayActFor, isFresh: true, isCutOff: false }
    const lastKnown = { ...deps, policy }
    this.lastKnownAuthenticator = new TokenAuthenticator({
      ...lastKnown,
      verifier: new TokenVerifier(lastKnown, keyring),
      keyring,
      credentials,
    })
    this.clients = new ClientAuthenticator({
      ...deps,
      credentials,
      authenticator: this.authenticator,
    })
    this.federation = new Federation(deps)
    this.issuers = new Issuers(deps)
    const minter = new TokenMinter(deps, keyring)
    this.service = new TokenService({ ...deps, minter, verifier, sessions, revoker, limits })
  }

  /** Returns the token service for a client at this address. */
  serviceFor(source: string | undefined): AuditedTokenService {
    const { service, clients, federation } = this
    return new AuditedTokenService(
      { ...this.#deps, service, clients, federation, failures: this.#failures },
      source ?? '',
    )
  }
}

export interface NodeTokenDeps
  extends Pick<
    TokenDeps,
    'clock' | 'randomBytes' | 'fetch' | 'issuer' | 'meter' | 'secrets' | 'trustDomain'
  > {
  readonly policy: PolicyCache
  /** Absent with `access: open`. */
  readonly audit: AuditClient | undefined
  readonly bootstrap: Bootstrap
}

/** Creates the token components on top of this thread's policy cache and audit client. */
export function createTokenComponents(deps: NodeTokenDeps): TokenComponents {
  const { policy, clock, meter, bootstrap, audit } = deps
  const cache = new TokenCache()
  policy.poller.listen({
    onReload: () => cache.startReload(),
    onRevision: () => cache.finishReload(),
    onRow(key, value) {
      const change = decodeTokenChange(key, value)
      if (change !== undefined) cache.apply(change)
    },
  })
  return new TokenComponents({
    ...deps,
    store: policy.store,
    cache,
    catchUp: () => new Promise((done) => policy.poller.awaitNextPoll(done)),
    policy: tokenPolicy(deps, cache),
    recordEvent: createTokenAuditor(audit, clock, meter),
    bootstrap: (credential) => bootstrap.authenticate(credential),
  })
}

/** Successes wait until their record is durable. Denials are buffered and merged. */
const createTokenAuditor =
  (audit: AuditClient | undefined, clock: Clock, meter: Meter): TokenAuditor =>
  async ({ error, ...event }) => {
    const outcome = error === '' ? 'allowed' : 'denied'
    const verb = event.action.slice('iam:token:'.length)
    meter.count(`plasma_iam_tokens_total{does="${verb}",outcome="${outcome}"}`)
    if (audit === undefined) return true
    const atMs = clock.wallMs()
    const times = { atMs, untilMs: atMs }
    const kind = 'token'
    const record = { ...RECORD_DEFAULTS, ...event, ...times, kind, outcome, reason: error } as const
    if (error === '') return new Promise((done) => audit.recordEvent(record, done))
    audit.recordDenied(record)
    return true
  }

function tokenPolicy({ policy, bootstrap, clock }: NodeTokenDeps, cache: TokenCache): TokenPolicy {
  /** Returns undefined while the policy is stale. */
  function grantorOf({ principal, scope, sourceIp }: ScopedPrincipal): Grantor | undefined {
    const { snapshot } = policy
    const ceiling = scope === '' ? undefined : parseScope(scope)
    return snapshot && { snapshot, principal, ceiling, sourceIp, nowMs: clock.wallMs() }
  }
  return {
    get isFresh() {
      return policy.snapshot !== undefined
    },
    get firstLoad() {
      return policy.firstLoad
    },
    get isCutOff() {
      return policy.poller.hasFailed || policy.snapshot === undefined
    },
    isActive: (principal) =>
      isActive(policy.records, principal) &&
      cache.hasTrustedIssuer(principal) &&
      bootstrap.permits(principal),
    isAllowed(caller, action, resource) {
      const grantor = grantorOf(caller)
      return grantor !== undefined && mayOnRecord(grantor, action, resource)
    },
    mayActFor(caller, subject) {
      const actor = grantorOf(caller)
      return actor !== undefined && mayDelegate(policy.records, actor, subject)
    },
  }
}
