/** Assembles IAM's gRPC services. */

import type { Method } from '../../rpc/grpc/service.ts'
import { adminService } from './admin-service.ts'
import { auditService } from './audit-service.ts'
import { authzService } from './authz-service.ts'
import { credentialService } from './credential-service.ts'
import type { AuditClient } from './state/audit-client.ts'
import type { PolicyCache } from './state/policy-cache.ts'
import { tokenService } from './token-service.ts'
import type { TokenComponents } from './tokens/components.ts'

export interface IamDeps {
  readonly policy: PolicyCache
  readonly tokens: TokenComponents
  /** Absent with `access: open`. */
  readonly audit?: AuditClient | undefined
}

export const iamServices = (deps: IamDeps): readonly (readonly Method[])[] => [
  authzService(deps.policy, deps.audit),
  adminService(deps.policy),
  tokenService(deps.tokens),
  credentialService(deps.tokens, deps.policy),
  ...(deps.audit === undefined ? [] : [auditService(deps.audit)]),
]
