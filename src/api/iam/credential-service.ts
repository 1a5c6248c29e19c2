/**
 * `iam.v1.IamCredentials`: API keys, key pairs and outside issuers. Whether the caller may, the gate has looked; that he
 * makes himself no way to more than he has is looked at here.
 */

import { good, type Outcome } from '../../core/iam/outcome.ts'
import {
  checkIssuer,
  checkNewCredential,
  checkRevocation,
  type Presented,
} from '../../core/iam/policy/credentials.ts'
import type { Giver } from '../../core/iam/policy/holding.ts'
import type { Records } from '../../core/iam/policy/policy.ts'
import { type Call, type Method, service } from '../../rpc/grpc/service.ts'
import type { Status } from '../../rpc/grpc/status.ts'
import {
  type CreateCredentialRequest,
  IamCredentialsDefinition,
} from '../../rpc/proto/iam/v1/token.ts'
import type { Caller } from '../gate/caller.ts'
import {
  credentialOf,
  issuerIn,
  issuerOf,
  noteOf,
  publicKeyIn,
  scopeIn,
  subjectIn,
} from './credential-requests.ts'
import { timeOf } from './formats/shapes.ts'
import type { PolicyCache } from './state/policy-cache.ts'
import { naming, statusOf } from './statuses.ts'
import type { Created, Credentials } from './tokens/credentials.ts'
import type { TokenOffice } from './tokens/office.ts'

export function credentialService(office: TokenOffice, policy: PolicyCache): readonly Method[] {
  const { credentials, issuers, revoker } = office
  const mayRevoke = (principal: string, action: string, call: Call) =>
    permitted(call, policy, (records, giver) =>
      checkRevocation(records, giver, subjectIn(principal), action),
    )
  return service(IamCredentialsDefinition, {
    createCredential: (request, call) =>
      naming(async () => {
        const created = await create(request, call, office, policy)
        if (!created.ok) return statusOf(created.problem)
        return { id: created.value.id, secret: created.value.secret ?? '' }
      }),

    listCredentials: ({ principal }) =>
      naming(async () => {
        const known = await policy.newest()
        if (!known.ok) return statusOf(known.problem)
        return { credentials: credentials.of(subjectIn(principal)).map(credentialOf) }
      }),

    deleteCredential: ({ principal, id }, call) =>
      naming(async () => {
        const may = await mayRevoke(principal, 'iam:credential:delete', call)
        if (!may.ok) return statusOf(may.problem)
        const note = noteOf('iam:credential:delete', principal, call)
        return empty(await credentials.remove(subjectIn(principal), id, note))
      }),

    revokeAll: ({ principal }, call) =>
      naming(async () => {
        const may = await mayRevoke(principal, 'iam:token:revoke-all', call)
        if (!may.ok) return statusOf(may.problem)
        const note = noteOf('iam:token:revoke-all', principal, call)
        return empty(await revoker.cut(subjectIn(principal), note))
      }),

    putIssuer: (request, call) =>
      naming(async () => {
        const may = await permitted(call, policy, (records, giver) =>
          checkIssuer(records, giver, request.id),
        )
        if (!may.ok) return statusOf(may.problem)
        const note = noteOf('iam:issuer:update', `issuer/${request.id}`, call)
        return empty(await issuers.put(request.id, issuerIn(request), note))
      }),

    async listIssuers() {
      const known = await policy.newest()
      return known.ok ? { issuers: issuers.all.map(issuerOf) } : statusOf(known.problem)
    },

    async deleteIssuer({ id }, call) {
      return empty(await issuers.remove(id, noteOf('iam:issuer:delete', `issuer/${id}`, call)))
    },
  })
}

const empty = (outcome: Outcome<undefined>): Status | Record<string, never> =>
  outcome.ok ? {} : statusOf(outcome.problem)

async function create(
  { principal: subject, label, ...request }: CreateCredentialRequest,
  call: Call,
  { credentials }: TokenOffice,
  policy: PolicyCache,
): Promise<Outcome<Created>> {
  const principal = subjectIn(subject)
  const scope = scopeIn(request.scope)
  const publicKey = await publicKeyIn(request.publicKey)
  const wanted = { principal, scope, expiresMs: timeOf('expires_ms', request.expiresMs) }
  const held = await permitted(call, policy, (records, giver) =>
    checkNewCredential(records, giver, wanted, presentedBy(giver, credentials)),
  )
  if (!held.ok) return held
  const note = noteOf('iam:credential:create', subject, call)
  const times = { createdMs: note.atMs, expiresMs: wanted.expiresMs }
  return credentials.create({ principal, scope, label, publicKey, ...times }, note)
}

function presentedBy(caller: Caller, credentials: Credentials): Presented {
  const { principal, method, credentialId, credentialExpiresMs, expiresMs } = caller
  const isSession =
    credentialId !== undefined && !credentials.of(principal).some(([id]) => id === credentialId)
  return {
    untilMs: credentialExpiresMs ?? expiresMs,
    isRenewable: isSession || method === 'certificate',
  }
}

/** Runs a check of the caller against the newest policy. With `access: open` there is no caller to check. */
async function permitted(
  { caller, peer }: Call,
  policy: PolicyCache,
  check: (records: Records, giver: Giver & Caller) => Outcome<undefined>,
): Promise<Outcome<undefined>> {
  const known = await policy.newest()
  if (!known.ok) return known
  if (caller === undefined) return good(undefined)
  const { book } = policy
  return check(book, {
    ...caller,
    snapshot: book.snapshot,
    nowMs: Date.now(),
    sourceIp: peer.address,
  })
}
