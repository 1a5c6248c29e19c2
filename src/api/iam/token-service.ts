/** `iam.v1.IamToken`: a window of the desk where tokens are given out, for whoever speaks gRPC. */

import { bad, type Outcome } from '../../core/iam/outcome.ts'
import { subjectOf } from '../../core/iam/token/claims.ts'
import { scopeOf } from '../../core/iam/token/scope.ts'
import { type Method, service } from '../../rpc/grpc/service.ts'
import {
  IamTokenDefinition,
  type IssueTokenRequest,
  type IssueTokenResponse,
} from '../../rpc/proto/iam/v1/token.ts'
import { statusOf } from './statuses.ts'
import type { Grant } from './tokens/desk.ts'
import type { Shown } from './tokens/noted-desk.ts'
import type { TokenOffice } from './tokens/office.ts'

export function tokenService(office: TokenOffice): readonly Method[] {
  return service(IamTokenDefinition, {
    async issueToken(request, { peer }) {
      const grant = await grantOf(request, office, peer.address)
      return grant.ok ? answerOf(grant.value) : statusOf(grant.problem)
    },

    async revokeToken({ token }, { peer }) {
      const revoked = await office.deskFor(peer.address).revoke(token)
      return revoked.ok ? {} : statusOf(revoked.problem)
    },

    async whoAmI(_request, { caller }) {
      const { issuer } = office
      if (caller === undefined) {
        return { principal: '', method: 'none', expiresMs: 0n, scope: '', issuer }
      }
      const { principal, method, expiresMs, ceiling = [] } = caller
      return {
        principal: subjectOf(principal),
        method,
        expiresMs: Number.isFinite(expiresMs) ? BigInt(expiresMs) : 0n,
        scope: scopeOf(ceiling),
        issuer,
      }
    },
  })
}

async function grantOf(
  { proof, scope }: IssueTokenRequest,
  office: TokenOffice,
  source: string,
): Promise<Outcome<Grant>> {
  const { guests } = office
  const desk = office.deskFor(source)
  const forClient = async (shown: Shown): Promise<Outcome<Grant>> => {
    const client = await desk.client(shown)
    return client.ok ? desk.forClient(client.value, scope) : client
  }
  switch (proof?.$case) {
    case 'secret':
      return forClient({ secret: proof.value })
    case 'assertion':
      return forClient({ assertion: proof.value })
    case 'refreshToken':
      return desk.refresh(proof.value, scope)
    case 'outsideToken': {
      const guest = await guests.known(proof.value)
      return guest.ok ? desk.forGuest(guest.value, scope) : guest
    }
    case undefined:
      return bad('invalid', 'is missing: say who you are', 'proof')
  }
}

const answerOf = ({ access, refresh }: Grant): IssueTokenResponse => ({
  accessToken: access.token,
  expiresInSeconds: access.seconds,
  refreshToken: refresh ?? '',
  scope: access.scope ?? '',
})
