/** What requests about credentials and issuers say, checked: what is wrong is a `WrongField`. */

import type { AdminNote } from '../../actors/iam/rows.ts'
import type { Bytes } from '../../base/bytes.ts'
import { MalformedPolicy } from '../../core/iam/pattern.ts'
import { principalIn, subjectOf } from '../../core/iam/token/claims.ts'
import type { CredentialRecord, IssuerRecord } from '../../core/iam/token/records.ts'
import { permissionsIn } from '../../core/iam/token/scope.ts'
import type { PrincipalRef } from '../../core/iam/types.ts'
import type { Call } from '../../rpc/grpc/service.ts'
import type { Credential, Issuer } from '../../rpc/proto/iam/v1/token.ts'
import { WrongField } from './formats/shapes.ts'
import { keyNameOf } from './formats/tokens/signing-key.ts'

export function subjectIn(text: string): PrincipalRef {
  const principal = principalIn(text)
  if (principal !== undefined) return principal
  throw new WrongField('principal', 'must be a kind and an id, like service-account/ci')
}

export function scopeIn(scope: string): string {
  try {
    if (scope !== '') permissionsIn(scope)
    return scope
  } catch (error) {
    if (error instanceof MalformedPolicy) throw new WrongField('scope', error.message)
    throw error
  }
}

const KEY_BYTES = 32

/** Named by its own thumbprint, so that its owner knows the name without being told. */
export async function publicKeyIn(
  bytes: Bytes,
): Promise<{ readonly kid: string; readonly bytes: Bytes } | undefined> {
  if (bytes.length === 0) return undefined
  if (bytes.length !== KEY_BYTES) {
    throw new WrongField('public_key', `must be the ${KEY_BYTES} bytes of an Ed25519 key`)
  }
  return { kid: await keyNameOf(bytes), bytes: new Uint8Array(bytes) }
}

export const noteOf = (action: string, target: string, { caller, peer }: Call): AdminNote => ({
  atMs: Date.now(),
  actor: caller === undefined ? 'anybody' : subjectOf(caller.principal),
  action,
  target,
  source: peer.address,
  reason: '',
})

export const credentialOf = ([id, record]: readonly [string, CredentialRecord]): Credential => ({
  id,
  principal: subjectOf(record.principal),
  kind: record.kind,
  label: record.label,
  scope: record.scope,
  createdMs: BigInt(record.createdMs),
  expiresMs: BigInt(record.expiresMs),
})

export function issuerIn({ id, subjectClaim, ...issuer }: Issuer): IssuerRecord {
  if (!/^[a-z0-9-]{1,32}$/.test(id)) {
    throw new WrongField('id', 'must be 1 to 32 small letters, digits and dashes, like corp')
  }
  if (!URL.canParse(issuer.issuer)) {
    throw new WrongField('issuer', 'must be an address, as its tokens say it')
  }
  if (issuer.audience === '')
    throw new WrongField('audience', "is empty: name the client's id there")
  const strange = issuer.origins.find((origin) => !isOrigin(origin))
  if (strange !== undefined) {
    throw new WrongField('origins', `${strange} must be like https://login.corp:8443`)
  }
  return { ...issuer, subjectClaim: subjectClaim || 'sub' }
}

const isOrigin = (text: string): boolean => URL.canParse(text) && new URL(text).origin === text

export const issuerOf = ([id, record]: readonly [string, IssuerRecord]): Issuer => ({
  id,
  ...record,
})
