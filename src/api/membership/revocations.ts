/**
 * The cluster's revoked certificates, and the methods of the membership service that add and list
 * them. They form one record of the system group, which every node reads every few seconds
 * (`src/node/revocation-watcher.ts`). The record only grows, because a revocation cannot be undone.
 *
 * A revocation list in the X.509 format would have to be signed by the CA, whose key is usually
 * kept away from the cluster, or was discarded.
 */

import type * as wire from '../../../generated/proto/plasma/v1/membership.ts'
import { recordCodec } from '../../base/record-codec.ts'
import { count, type Infer, list, struct, text } from '../../base/schema.ts'
import { VERSION_0_6 } from '../../base/versions.ts'
import { failure, success } from '../../core/access/outcome.ts'
import { CERTIFICATE_ID, certificateId } from '../../rpc/certificate-chain.ts'
import type { Call } from '../../rpc/grpc/service.ts'
import type { Status } from '../../rpc/grpc/status.ts'
import { auditInfoOf } from '../records/audit-info.ts'
import type { StoredRows } from '../records/record-store.ts'
import type { MembershipDeps } from './deps.ts'
import { errorOf } from './invite-handlers.ts'
import { audited } from './members.ts'
import { readRoster, statusOf } from './roster-client.ts'

export const REVOCATIONS_KEY = 'revoked-certificates'
const MAX_REVOCATIONS = 1000
const MAX_HOLDER_LENGTH = 100

export interface Revocation extends Infer<typeof revocation> {}
const revocation = struct({
  /** See `certificateId`. */
  id: text(16),
  /** Whom the certificate names, as the operator's command has reported it. It may be empty. */
  holder: text(MAX_HOLDER_LENGTH),
  /** Unix milliseconds. */
  revokedMs: count,
})
export const revocationsRecord = recordCodec(list(revocation, MAX_REVOCATIONS))

export function revocationsIn(found: StoredRows): readonly Revocation[] {
  const row = found.get(REVOCATIONS_KEY)
  return row ? revocationsRecord.decode(row.value) : []
}

const FULL = failure(
  'invalid',
  `${MAX_REVOCATIONS} certificates are revoked already; disable the account, or replace the CA`,
)

export function revocationHandlers(deps: MembershipDeps) {
  return {
    async revokeCertificate(
      { id, holder }: wire.RevokeCertificateRequest,
      call: Call,
    ): Promise<wire.RevokedCertificate | Status> {
      const refusal = await refusalOf(deps, id, call)
      if (refusal !== undefined) return refusal
      const auditInfo = auditInfoOf('cluster:certificate:revoke', `certificate/${id}`, call)
      const added = { id, holder: printable(holder), revokedMs: auditInfo.atMs }
      const changed = await deps.records.change([REVOCATIONS_KEY], (found) => {
        const all = revocationsIn(found)
        const existing = all.find((each) => each.id === id)
        if (existing !== undefined) return success({ rows: [], value: existing })
        if (all.length === MAX_REVOCATIONS) return FULL
        const value = revocationsRecord.encode([...all, added])
        const rows = [{ key: REVOCATIONS_KEY, value, summary: JSON.stringify(added) }]
        return success({ rows, value: added, auditInfo })
      })
      return changed.ok ? wireOf(changed.value.value) : statusOf(errorOf(changed.problem))
    },

    async listRevokedCertificates(
      _: unknown,
      call: Call,
    ): Promise<wire.ListRevokedCertificatesResponse | Status> {
      const found = await audited(deps, call, 'cluster:certificate:list', {}, async () => {
        const read = await deps.records.read([REVOCATIONS_KEY])
        return read.ok ? read : { ok: false, problem: errorOf(read.problem) }
      })
      if (!found.ok) return statusOf(found.problem)
      return { certificates: revocationsIn(found.value).map(wireOf) }
    },
  }
}

async function refusalOf(
  deps: MembershipDeps,
  id: string,
  call: Call,
): Promise<Status | undefined> {
  const invalid = (message: string) => statusOf({ code: 'invalid', message })
  const { certificate } = call.peer
  if (!CERTIFICATE_ID.test(id))
    return invalid("a certificate's ID has 16 hexadecimal digits; see plasma cert show")
  if (certificate && certificateId(certificate) === id)
    return invalid('this call uses that certificate, so you would lock yourself out; use another')
  if (deps.isAuthority?.(id))
    return invalid('that is the ID of a CA, which must be replaced instead; see plasma cert ca')
  const roster = await readRoster(deps)
  if (!roster.ok) return statusOf(roster.problem)
  if (roster.value.clusterVersion >= VERSION_0_6) return undefined
  return invalid('nodes of Plasma 0.5 would ignore a revocation; run plasma upgrade finalize first')
}

const printable = (holder: string): string =>
  holder.slice(0, MAX_HOLDER_LENGTH).replace(/[^ -~]/g, '?')

const wireOf = ({ revokedMs, ...rest }: Revocation): wire.RevokedCertificate => ({
  ...rest,
  revokedMs: BigInt(revokedMs),
})
