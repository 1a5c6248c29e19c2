/**
 * `iam.v1.IamCredentials`: API keys, key pairs and external issuers. The gate authorizes each call;
 * this service also checks for privilege escalation.
 */

import {
  type CreateCredentialRequest,
  type Credential,
  IamCredentialsDefinition,
  type Issuer,
} from '../../../generated/proto/iam/v1/token.ts'
import type { Bytes } from '../../base/bytes.ts'
import type { Outcome } from '../../core/access/outcome.ts'
import { parseSubject, subjectOf } from '../../core/access/subject.ts'
import type { PrincipalRef } from '../../core/access/types.ts'
import { MalformedPolicy } from '../../core/iam/pattern.ts'
import {
  checkHasCredentials,
  checkIssuer,
  checkNewCredential,
  checkRevocation,
  type PresentedCredential,
} from '../../core/iam/policy/credentials.ts'
import type { Grantor } from '../../core/iam/policy/escalation.ts'
import type { CredentialRecord, IssuerRecord } from '../../core/iam/token/records.ts'
import { parseNewScope } from '../../core/iam/token/scope.ts'
import { InvalidField, timeOf } from '../../formats/iam/fields.ts'
import { hasSmallOrder, keyIdOf } from '../../formats/iam/keys.ts'
import { type Call, type Method, service } from '../../rpc/grpc/service.ts'
import type { Status } from '../../rpc/grpc/status.ts'
import type { Caller } from '../access/gate.ts'
import { onSystem, type RequiredAccess } from '../access/rule.ts'
import { auditInfoOf } from '../records/audit-info.ts'
import type { GateAudit } from './audit-records.ts'
import { auditRefusal, catchInvalidField, statusOf } from './handler-support.ts'
import { reauthorize } from './reauthorize.ts'
import { onPrincipal } from './rules.ts'
import type { PolicyCache } from './state/policy-cache.ts'
import type { TokenComponents } from './tokens/components.ts'
import type { CreatedCredential, Credentials } from './tokens/credentials.ts'

interface Deps {
  readonly tokens: TokenComponents
  readonly policy: PolicyCache
  /** Undefined with `access: open`. */
  readonly audit: GateAudit | undefined
}

function parsePrincipalField(text: string): PrincipalRef {
  const principal = parseSubject(text)
  if (principal !== undefined) return principal
  throw new InvalidField('principal', 'must be KIND/ID, such as service-account/ci')
}

function parseScopeField(scope: string): string {
  try {
    if (scope !== '') parseNewScope(scope)
    return scope
  } catch (error) {
    if (error instanceof MalformedPolicy) throw new InvalidField('scope', error.message)
    throw error
  }
}

const KEY_BYTES = 32

/** The key ID is the key's thumbprint, so its owner can compute it. */
async function parsePublicKey(
  bytes: Bytes,
): Promise<{ readonly kid: string; readonly bytes: Bytes } | undefined> {
  if (bytes.length === 0) return undefined
  if (bytes.length !== KEY_BYTES) {
    throw new InvalidField('public_key', `must be the ${KEY_BYTES} bytes of an Ed25519 key`)
  }
  if (hasSmallOrder(bytes))
    throw new InvalidField('public_key', 'is a weak key, for which anybody can forge a signature')
  return { kid: await keyIdOf(bytes), bytes: new Uint8Array(bytes) }
}

const wireCredential = ([id, record]: readonly [string, CredentialRecord]): Credential => ({
  id,
  principal: subjectOf(record.principal),
  kind: record.kind,
  label: record.label,
  scope: record.scope,
  createdMs: BigInt(record.createdMs),
  expiresMs: BigInt(record.expiresMs),
})

function parseIssuer({ id, subjectClaim, ...issuer }: Issuer): IssuerRecord {
  if (!/^[a-z0-9-]{1,32}$/.test(id)) {
    throw new InvalidField('id', 'must be 1 to 32 lowercase letters, digits and dashes')
  }
  if (!URL.canParse(issuer.issuer)) {
    throw new InvalidField('issuer', 'must be the URL in the iss claim of its tokens')
  }
  if (issuer.audience === '')
    throw new InvalidField('audience', 'must be the client ID registered with the issuer')
  const invalidOrigin = issuer.origins.find((origin) => !isOrigin(origin))
  if (invalidOrigin !== undefined) {
    throw new InvalidField(
      'origins',
      `${invalidOrigin} is not an origin such as https://login.corp:8443`,
    )
  }
  return { ...issuer, subjectClaim: subjectClaim || 'sub' }
}

const isOrigin = (text: string): boolean => URL.canParse(text) && new URL(text).origin === text

const wireIssuer = ([id, record]: readonly [string, IssuerRecord]): Issuer => ({
  id,
  ...record,
})

export function credentialService(
  tokens: TokenComponents,
  policy: PolicyCache,
  audit: GateAudit | undefined,
): readonly Method[] {
  const deps = { tokens, policy, audit }
  const { credentials, issuers, revoker } = tokens
  const mayRevoke = (principal: string, action: string, call: Call) => {
    const target = parsePrincipalField(principal)
    return callerCheck(call, deps, onPrincipal(action)({ principal }), (grantor) =>
      checkRevocation(policy.records, grantor, target, action),
    )
  }
  return service(IamCredentialsDefinition, {
    createCredential: (request, call) =>
      catchInvalidField(async () => {
        const created = await create(request, call, deps)
        if (!created.ok) return statusOf(created.problem)
        return { id: created.value.id, secret: created.value.secret ?? '' }
      }),

    listCredentials: ({ principal }) =>
      catchInvalidField(async () => {
        const refreshed = await policy.newest()
        if (!refreshed.ok) return statusOf(refreshed.problem)
        return { credentials: credentials.list(parsePrincipalField(principal)).map(wireCredential) }
      }),

    deleteCredential: ({ principal, id }, call) =>
      catchInvalidField(async () => {
        const action = 'iam:credential:delete'
        const [owner, auditInfo] = [
          parsePrincipalField(principal),
          auditInfoOf(action, principal, call),
        ]
        const precondition = policy.whenCurrent(mayRevoke(principal, action, call))
        return toEmptyResponse(await credentials.remove(owner, id, auditInfo, precondition))
      }),

    revokeAll: ({ principal }, call) =>
      catchInvalidField(async () => {
        const action = 'iam:token:revoke-all'
        const [target, auditInfo] = [
          parsePrincipalField(principal),
          auditInfoOf(action, principal, call),
        ]
        const check = mayRevoke(principal, action, call)
        const precondition = policy.whenCurrent(() => {
          const allowed = check()
          return allowed.ok ? checkHasCredentials(policy.records, target) : allowed
        })
        return toEmptyResponse(await revoker.revokeAll(target, auditInfo, precondition))
      }),

    putIssuer: (request, call) =>
      catchInvalidField(async () => {
        const required = onSystem('iam:issuer:update')(request)
        const check = callerCheck(call, deps, required, (grantor) =>
          checkIssuer(policy.records, grantor, request.id),
        )
        const auditInfo = auditInfoOf('iam:issuer:update', `issuer/${request.id}`, call)
        return toEmptyResponse(
          await issuers.put(request.id, parseIssuer(request), auditInfo, policy.whenCurrent(check)),
        )
      }),

    async listIssuers() {
      const refreshed = await policy.newest()
      return refreshed.ok ? { issuers: issuers.all.map(wireIssuer) } : statusOf(refreshed.problem)
    },

    async deleteIssuer({ id }, call) {
      const required = onSystem('iam:issuer:delete')({ id })
      const precondition = policy.whenCurrent(callerCheck(call, deps, required))
      const auditInfo = auditInfoOf('iam:issuer:delete', `issuer/${id}`, call)
      return toEmptyResponse(await issuers.remove(id, auditInfo, precondition))
    },
  })
}

const toEmptyResponse = (outcome: Outcome<undefined>): Status | Record<string, never> =>
  outcome.ok ? {} : statusOf(outcome.problem)

async function create(
  { principal: subject, label, ...request }: CreateCredentialRequest,
  call: Call,
  deps: Deps,
): Promise<Outcome<CreatedCredential>> {
  const { credentials } = deps.tokens
  const principal = parsePrincipalField(subject)
  const scope = parseScopeField(request.scope)
  const publicKey = await parsePublicKey(request.publicKey)
  const requested = { principal, scope, expiresMs: timeOf('expires_ms', request.expiresMs) }
  const access = onPrincipal('iam:credential:create')({ principal: subject })
  const check = callerCheck(call, deps, access, (grantor) =>
    checkNewCredential(deps.policy.records, grantor, requested, presentedBy(grantor, credentials)),
  )
  const auditInfo = auditInfoOf('iam:credential:create', subject, call)
  const times = { createdMs: auditInfo.atMs, expiresMs: requested.expiresMs }
  return credentials.create(
    { principal, scope, label, publicKey, ...times },
    auditInfo,
    deps.policy.whenCurrent(check),
  )
}

function presentedBy(caller: Caller, credentials: Credentials): PresentedCredential {
  const { principal, method, credentialId, credentialExpiresMs, expiresMs, isDelegated } = caller
  const isSession =
    credentialId !== undefined && !credentials.list(principal).some(([id]) => id === credentialId)
  return {
    untilMs: credentialExpiresMs ?? expiresMs,
    isRenewable: isSession || method === 'certificate',
    isDelegated,
  }
}

/**
 * Returns a check of the caller, which audits a denial under `required`. Pass it to `whenCurrent`,
 * so that it sees the state that the change is committed on.
 */
function callerCheck(
  call: Call,
  deps: Deps,
  required: readonly RequiredAccess[],
  check?: (grantor: Grantor & Caller) => Outcome<undefined>,
): () => Outcome<undefined> {
  return () => {
    const checked = reauthorize(call, required, deps, check)
    if (!checked.ok) auditRefusal(deps.audit, call, required[0], checked.problem)
    return checked
  }
}
