/**
 * The gate for `access: open` with required client certificates and a node CA. A removed node keeps its
 * certificate and the node CA's key. Neither yields a SPIFFE ID, so only a certificate with one may change
 * the membership.
 */

import { Code, Status } from '../../rpc/grpc/status.ts'
import { ClusterDefinition } from '../../rpc/proto/etcdserverpb/cluster.ts'
import { MembershipDefinition } from '../../rpc/proto/plasma/v1/membership.ts'
import type { Gate } from '../access/gate.ts'
import { certificatePrincipal } from '../iam/tokens/authenticator.ts'

const SERVICES: ReadonlySet<string> = new Set([
  ClusterDefinition.fullName,
  MembershipDefinition.fullName,
])
const READS: ReadonlySet<string> = new Set([
  ClusterDefinition.methods.memberList.name,
  MembershipDefinition.methods.listMembers.name,
  MembershipDefinition.methods.checkRemoval.name,
])

const DENIED = new Status(
  Code.PERMISSION_DENIED,
  'membership: denied: this needs a client certificate with a SPIFFE ID, which no node has; pass --cert client.crt --key client.key from "plasma init"',
)

export const NODE_CERTIFICATE_GATE: Gate = {
  admit({ method, peer }) {
    if (!SERVICES.has(method.service) || READS.has(method.name)) return undefined
    const { certificate } = peer
    return certificate && certificatePrincipal(certificate) ? undefined : DENIED
  },
}
