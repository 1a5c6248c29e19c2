/** The parts of Plasma's services, for tests that assemble a node or read a config themselves. */

import { services } from '../../services.ts'
import type { NamedGroup } from '../../src/actors/chainfire/system/names.ts'
import { defineDiagnostics } from '../../src/actors/diagnostics/actor.ts'
import { FLARE_OPTIONS } from '../../src/actors/flaredb/options.ts'
import type { AuditedNodeOptions } from '../../src/actors/iam/audit/options.ts'
import { AUDIT_DEFAULTS } from '../../src/actors/iam/audit/options.ts'
import { GROUP_LIMITS } from '../../src/actors/options.ts'
import { defineActors, PORTS, type ServiceActors } from '../../src/actors/tree.ts'
import type { Rules } from '../../src/api/access/rule.ts'
import { BASE_RULES } from '../../src/api/admin/rules.ts'
import { CHAINFIRE_RULES } from '../../src/api/chainfire/rules.ts'
import { flareHandlers } from '../../src/api/flaredb/handlers.ts'
import { createAsyncFlareRouter } from '../../src/api/flaredb/router/async-router.ts'
import { FLARE_RULES } from '../../src/api/flaredb/rules.ts'
import { IAM_RULES } from '../../src/api/iam/rules.ts'
import type { NodeName } from '../../src/base/ids.ts'
import { NOOP_METER } from '../../src/base/ports.ts'
import type { DurableNodeOptions } from '../../src/durable/actors/options.ts'
import { durableRules } from '../../src/durable/api/handlers.ts'
import type { KindLookup } from '../../src/durable/api/rules.ts'
import { DURABLE_STACK } from '../../src/durable/service/actors.ts'
import type { DurableConfig } from '../../src/durable/service/config-keys.ts'
import type { ConfigFormat } from '../../src/node/config/format.ts'
import { loadConfigFormat } from '../../src/node/service.ts'
import type { ActorKind, ExternalCaller } from '../../src/runtime/index.ts'
import type { ChainfireConfig } from '../../src/services/chainfire/config.ts'

export type PlasmaConfig = ChainfireConfig & DurableConfig
export type PlasmaActorOptions = DurableNodeOptions & AuditedNodeOptions

export const format = (await loadConfigFormat(services)) as ConfigFormat<PlasmaConfig>

/** The rules of all services, on a node that has loaded these kinds of actors. */
export const rulesOf = (kinds: KindLookup = new Map()): Rules =>
  new Map([...BASE_RULES, ...CHAINFIRE_RULES, ...FLARE_RULES, ...IAM_RULES, ...durableRules(kinds)])

export const RULES = rulesOf()

export const GROUPS: readonly NamedGroup[] = format.groups

/** FlareDB's stores, as a node's base sees them through this caller. */
export function storesOn(external: ExternalCaller, node: NodeName) {
  const router = createAsyncFlareRouter(external, { node, timeoutMs: 8000 })
  const deps = { node, external, router, roster: () => undefined, minFreeBytes: () => 0 }
  return flareHandlers({ ...deps, isEnabled: true, meter: NOOP_METER }).stores
}

/** The actors and ports of all those services, whichever are enabled. */
export function builtInActors(services: readonly ServiceActors[] = DURABLE_STACK): ActorKind[] {
  const options = { groups: [], limits: GROUP_LIMITS, flare: FLARE_OPTIONS, audit: AUDIT_DEFAULTS }
  // Definitions use the other options, and their dependencies, only when an actor starts.
  const actors = defineActors(
    // @ts-expect-error: the options are incomplete
    { ...options, hasDeployer: true },
    {},
    services,
  )
  return [...actors, defineDiagnostics(() => undefined), ...PORTS]
}
