import type { Problem } from '../../core/iam/outcome.ts'
import { type Method, service } from '../../rpc/grpc/service.ts'
import type { Status } from '../../rpc/grpc/status.ts'
import { AuthDefinition } from '../../rpc/proto/etcdserverpb/auth.ts'
import { REFUSALS } from './errors.ts'
import { headerOf } from './header.ts'
import type { ServiceParts } from './services.ts'

function refusalOf({ reason }: Problem): Status {
  if (reason === 'too-often') return REFUSALS.tooManyRequests
  return reason === 'denied' ? REFUSALS.authFailed : REFUSALS.noLeader
}

/**
 * `etcdserverpb.Auth`. `Authenticate` exchanges a service account ID and its API key, or a token,
 * for an access token. IAM replaces etcd's users and roles.
 */
export function authService(parts: ServiceParts): readonly Method[] {
  const { chainfire, membership, tokens, isGuarded } = parts
  return service(AuthDefinition, {
    async authenticate({ name, password }, { peer }) {
      if (!isGuarded) return REFUSALS.authNotEnabled
      const desk = tokens.deskFor(peer.address)
      const client = await desk.client({ secret: password, account: name })
      const grant = client.ok ? await desk.forClient(client.value, '') : client
      if (!grant.ok) return refusalOf(grant.problem)
      const header = headerOf(membership, await chainfire.status())
      return { header, token: grant.value.access.token }
    },

    async authStatus() {
      const header = headerOf(membership, await chainfire.status())
      return { header, enabled: isGuarded, authRevision: 1n }
    },
  })
}
