/** IAM's services, in the order of their file. */

import type { Method } from '../../rpc/grpc/service.ts'
import { adminService } from './admin-service.ts'
import { auditService } from './audit-service.ts'
import { authzService } from './authz-service.ts'
import { credentialService } from './credential-service.ts'
import type { AuditClient } from './state/audit-client.ts'
import type { PolicyCache } from './state/policy-cache.ts'
import { tokenService } from './token-service.ts'
import type { TokenOffice } from './tokens/office.ts'

export interface IamParts {
  readonly policy: PolicyCache
  readonly tokens: TokenOffice
  /** Absent where everybody may do everything. */
  readonly audit?: AuditClient | undefined
}

export const iamServices = (parts: IamParts): readonly (readonly Method[])[] => [
  authzService(parts.policy),
  adminService(parts.policy),
  tokenService(parts.tokens),
  credentialService(parts.tokens, parts.policy),
  ...(parts.audit === undefined ? [] : [auditService(parts.audit)]),
]
