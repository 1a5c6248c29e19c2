/** The HTTP port's pages, put together: health, figures, reports, and what is for tests alone. */

import { SYSTEM } from '../actors/chainfire/system/group.ts'
import { type ClusterParts, clusterReport } from '../api/admin/cluster-report.ts'
import { DASHBOARD } from '../api/admin/dashboard.ts'
import type { Faults } from '../api/admin/faults-page.ts'
import { adminPages } from '../api/admin/pages.ts'
import type { Chainfire } from '../api/chainfire/router/chainfire.ts'
import { oauthRoutes } from '../api/iam/oauth/routes.ts'
import { restPages } from '../api/iam/rest/pages.ts'
import { iamServices } from '../api/iam/services.ts'
import type { GroupId, NodeName } from '../base/ids.ts'
import type { SwarmLinks } from '../net/swarm/swarm-links.ts'
import type { Pages } from '../rpc/http/page.ts'
import type { NodeShards } from '../runtime/threads/node-shards.ts'
import type { ControlResponse } from '../runtime/threads/protocol.ts'
import { SYSTEM_CLOCK } from '../runtime/threads/real-clock.ts'
import { VERSIONS } from './door.ts'
import { faceOf, flareOf } from './faces.ts'
import { metricText } from './figures.ts'
import { groupLoadPage } from './group-load.ts'
import { type Guard, guardChecks, guardOf } from './guard.ts'
import { nodeChecks } from './health.ts'
import { serveMetrics } from './metrics-channel.ts'
import { DISK_FAULT, type DiskFault, type NodeParts } from './parts.ts'
import { CHAINFIRE, type NodePlan } from './plan.ts'
import { statusReport } from './report.ts'

export interface NodePagesParts {
  readonly plan: NodePlan
  readonly parts: NodeParts
  readonly shards: NodeShards
  readonly links: SwarmLinks
}

/** The main thread's own, which has the HTTP port. */
export function pagesGuard({ plan, parts, shards }: Omit<NodePagesParts, 'links'>): Guard {
  const { external } = shards
  const guard = guardOf(plan, { external, meter: parts.meter, clock: SYSTEM_CLOCK })
  if (guard.gate !== undefined) guard.policy.poller.ensurePolling()
  return guard
}

export function nodePages({ plan, parts, shards, links }: NodePagesParts, guard: Guard): Pages {
  const { log, meter } = parts
  const chainfire = faceOf(plan, 0, shards.external)
  const metrics = metricText({ plan, shards, links, chainfire, disk: () => parts.disk() })
  serveMetrics(plan, () => metrics.render())
  return adminPages({
    chainfire,
    versions: VERSIONS,
    meter,
    log,
    metrics: () => metrics.render(),
    ...nodeChecks(plan, () => parts.disk(), flareOf(plan, shards.external)),
    checks: guardChecks(guard, SYSTEM_CLOCK),
    guarded: guard.figures,
    reports: {
      '/status': () => statusReport({ plan, shards, links }),
      '/cluster': clusterReport(clusterOf(plan, shards)),
    },
    tools: {
      ...DASHBOARD,
      ...iamPages(plan, guard),
      ...(plan.faults || loadable(plan).length > 1
        ? { '/debug/groups': groupLoadPage(facesOf(plan, shards)) }
        : {}),
    },
    ...(plan.faults ? { faults: faultsOf(shards, links) } : {}),
  })
}

function clusterOf(plan: NodePlan, { external }: NodeShards): ClusterParts {
  const { cluster, version, access, sync, tree } = plan
  return {
    asked: { cluster, node: tree.node, version, access, noSync: !sync },
    founders: tree.initialMembers,
    groups: tree.groups.filter((group) => group === CHAINFIRE || group === SYSTEM),
    external,
    flare: tree.flare && flareOf(plan, external),
  }
}

function iamPages({ door }: NodePlan, { gate, policy, tokens, audit }: Guard): Pages {
  if (gate === undefined) return {}
  const services = iamServices({ policy, tokens, audit })
  const { maxRequestBytes } = door
  return { ...oauthRoutes(tokens), ...restPages({ gate, services, maxRequestBytes }) }
}

function facesOf(plan: NodePlan, shards: NodeShards): ReadonlyMap<GroupId, Chainfire> {
  return new Map(loadable(plan).map((group) => [group, faceOf(plan, 0, shards.external, group)]))
}

/** All but the group whose keys are the driver's. */
const loadable = ({ tree }: NodePlan): readonly GroupId[] =>
  tree.groups.filter((group) => group !== SYSTEM)

function faultsOf(shards: NodeShards, { faults }: SwarmLinks): Faults {
  const onDisk = async (fault: DiskFault): Promise<void> => {
    for (const answer of await shards.requestAll(DISK_FAULT, fault)) must(answer)
  }
  return {
    crashShard: async (shard) => {
      must(await shards.request(shard, 'crash'))
    },
    throwInActor: async (kind, key) => {
      const answers = await shards.requestAll('throw', { kind, key })
      if (!answers.some((answer) => answer.ok && answer.data === true)) {
        throw new Error(`no actor ${kind}/${key} lives here`)
      }
    },
    blockLink: async (peer, blocked) => {
      if (blocked) faults.block(peer as NodeName, 'out')
      else faults.unblock(peer as NodeName)
    },
    stallDisk: (stallMs) => onDisk({ stallMs }),
    fillDisk: (full) => onDisk({ full }),
  }
}

function must(answer: ControlResponse): void {
  if (!answer.ok) throw new Error(answer.reason)
}
