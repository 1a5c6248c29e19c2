/** The authorization rules of all gRPC methods and of the HTTP monitoring endpoints. */

import { HealthDefinition } from '../../rpc/proto/grpc/health/v1/health.ts'
import { ServerReflectionDefinition } from '../../rpc/proto/grpc/reflection/v1/reflection.ts'
import { type AnyRule, AUTHENTICATED, onSystem, rulesFor } from '../access/rule.ts'
import { CHAINFIRE_RULES } from '../chainfire/rules.ts'
import { DEPLOY_RULES } from '../deploy/rules.ts'
import { actorRules } from '../durable/rules.ts'
import { FLARE_RULES } from '../flaredb/rules.ts'
import { IAM_RULES } from '../iam/rules.ts'
import { MEMBERSHIP_RULES } from '../membership/rules.ts'

/**
 * The service name under which HTTP monitoring endpoints are authorized. The path is the method
 * name.
 */
export const HTTP_SERVICE = 'http'

const readServer = onSystem('chainfire:server:read')

const MONITORING_RULES: readonly (readonly [string, AnyRule])[] = [
  [`${HTTP_SERVICE}/metrics`, readServer],
  [`${HTTP_SERVICE}/status`, readServer],
  [`${HTTP_SERVICE}/cluster`, readServer],
  [`${HTTP_SERVICE}/tolerance`, readServer],
  [`${HTTP_SERVICE}/deployments`, onSystem('cluster:code:list')],
]

/** By `service/method`. `IamGate` replaces the rules for actors with those for the loaded kinds. */
export const RULES: ReadonlyMap<string, AnyRule> = new Map([
  ...actorRules(new Map()),
  ...DEPLOY_RULES,
  ...CHAINFIRE_RULES,
  ...FLARE_RULES,
  ...IAM_RULES,
  ...MEMBERSHIP_RULES,
  ...MONITORING_RULES,
  ...rulesFor(HealthDefinition, { check: AUTHENTICATED, watch: AUTHENTICATED }),
  ...rulesFor(ServerReflectionDefinition, { serverReflectionInfo: AUTHENTICATED }),
])
