/**
 * `etcdserverpb.Auth` with `access: iam`. `Authenticate` exchanges a service account ID and its API
 * key, or a token, for an access token. IAM replaces etcd's users and roles.
 */

import type { Problem } from '../../../core/iam/outcome.ts'
import { type Method, service } from '../../../rpc/grpc/service.ts'
import type { Status } from '../../../rpc/grpc/status.ts'
import { AuthDefinition } from '../../../rpc/proto/etcdserverpb/auth.ts'
import type { EtcdServiceDeps } from '../deps.ts'
import { ETCD_ERRORS } from '../errors.ts'
import { headerOf } from '../membership.ts'
import { MANAGED_BY_IAM } from './errors.ts'

function authErrorOf({ reason }: Problem): Status {
  if (reason === 'too-often') return ETCD_ERRORS.tooManyRequests
  return reason === 'denied' ? ETCD_ERRORS.authFailed : ETCD_ERRORS.noLeader
}

export function iamAuthService({
  chainfire,
  membership,
  tokens,
}: EtcdServiceDeps): readonly Method[] {
  const reject = async (): Promise<Status> => MANAGED_BY_IAM
  return service(AuthDefinition, {
    ...Object.fromEntries(Object.keys(AuthDefinition.methods).map((name) => [name, reject])),

    async authenticate({ name, password }, { peer }) {
      const issuer = tokens.serviceFor(peer.address)
      const client = await issuer.authenticate({ secret: password, account: name })
      const grant = client.ok ? await issuer.issueForClient(client.value, '') : client
      if (!grant.ok) return authErrorOf(grant.problem)
      const header = headerOf(membership, await chainfire.status())
      return { header, token: grant.value.access.token }
    },

    async authStatus() {
      const header = headerOf(membership, await chainfire.status())
      return { header, enabled: true, authRevision: 1n }
    },
  })
}
