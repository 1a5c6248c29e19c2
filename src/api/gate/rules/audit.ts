/** Who did what is for those who may `iam:audit:read` on the system. */

import { IamAuditDefinition } from '../../../rpc/proto/iam/v1/audit.ts'
import { onSystem, rulesFor } from './rule.ts'

const read = onSystem('iam:audit:read')

export const AUDIT_RULES = [...rulesFor(IamAuditDefinition, { listAudit: read, listChains: read })]
