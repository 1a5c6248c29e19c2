/** The rule of every method that a client port offers, and of the pages that tell how a node is. */

import { HealthDefinition } from '../../../rpc/proto/grpc/health/v1/health.ts'
import { ServerReflectionDefinition } from '../../../rpc/proto/grpc/reflection/v1/reflection.ts'
import { AUDIT_RULES } from './audit.ts'
import { ETCD_RULES } from './etcd.ts'
import { FIGURES_RULES } from './figures.ts'
import { FLARE_RULES } from './flare.ts'
import { IAM_RULES } from './iam.ts'
import { type AnyRule, PROVEN, rulesFor } from './rule.ts'
import { TOKEN_RULES } from './token.ts'

/** By `service/method`. */
export const RULES: ReadonlyMap<string, AnyRule> = new Map([
  ...ETCD_RULES,
  ...FLARE_RULES,
  ...IAM_RULES,
  ...TOKEN_RULES,
  ...AUDIT_RULES,
  ...FIGURES_RULES,
  ...rulesFor(HealthDefinition, { check: PROVEN, watch: PROVEN }),
  ...rulesFor(ServerReflectionDefinition, { serverReflectionInfo: PROVEN }),
])
