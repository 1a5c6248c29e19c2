/** The client door of one thread, put together: Chainfire's face, the members, the public pages. */

import { publicPages } from '../api/admin/pages.ts'
import { memberId } from '../api/chainfire/ids.ts'
import type { Member, Membership } from '../api/chainfire/member-list.ts'
import { CLUSTER_VERSION, ETCD_VERSION, STORAGE_VERSION } from '../api/chainfire/version.ts'
import type { Gate } from '../api/gate/gate.ts'
import { OPEN_GATE } from '../api/gate/open-gate.ts'
import { type ClientDoor, openClientDoor } from '../api/server.ts'
import { FrameDoor } from '../rpc/h2/frame-door.ts'
import type { ReadyShard } from '../runtime/threads/parts.ts'
import { offerBootstrap } from './bootstrap.ts'
import { faceOf, flareOf } from './faces.ts'
import { closeAudit, type Guard, guardChecks, guardOf } from './guard.ts'
import { nodeChecks } from './health.ts'
import type { ClientUrls } from './members.ts'
import { askMetrics } from './metrics-channel.ts'
import type { NodePlan } from './plan.ts'
import { recover } from './recovery.ts'

/** The name under which a door is told where the members are. */
export const MEMBERS = 'members'

export const VERSIONS = {
  etcdserver: ETCD_VERSION,
  etcdcluster: CLUSTER_VERSION,
  storage: STORAGE_VERSION,
}

/** Who decides what clients may do, by `access`. */
function gateOf(plan: NodePlan, shard: number, guard: Guard, { host, log }: ReadyShard): Gate {
  const { policy, bootstrap, gate, tokens } = guard
  if (gate === undefined) return OPEN_GATE
  policy.poller.ensurePolling()
  // One thread of a node is enough to ask.
  if (shard <= 1) {
    // Nor need the first login wait until the cluster has made its keys: etcdctl gives it two seconds.
    void offerBootstrap(bootstrap, plan.data, log).then(() =>
      tokens.keyring.failure(host.clock.wallMs()),
    )
    void recover(guard, plan, log)
  }
  return gate
}

/** A client door, and how the policy behind it is. */
export interface NodeDoor extends ClientDoor {
  readonly guard: Guard
}

export async function openDoor(
  plan: NodePlan,
  shard: number,
  ready: ReadyShard,
): Promise<NodeDoor> {
  const { tree, client } = plan
  const { log, meter, host } = ready
  const chainfire = faceOf(plan, shard, ready.external)
  const guard = guardOf(plan, { ...ready, clock: host.clock })
  const { policy, tokens, audit } = guard
  const flare = flareOf(plan, ready.external)
  const health = nodeChecks(plan, () => host.store.stats(), flare)
  const door = await openClientDoor({
    host: plan.clientAddress,
    port: client.port,
    reusePort: tree.workers > 1,
    tls: plan.tls?.identity,
    chainfire,
    flare,
    policy,
    tokens,
    audit,
    isGuarded: plan.access === 'iam',
    membership: membershipOf(plan, ready),
    random: host.random,
    gate: gateOf(plan, shard, guard, ready),
    Door: FrameDoor,
    limits: plan.door,
    hasSpace: async () => (await health.space.run()) === undefined,
    meter,
    log,
    pages: publicPages({
      chainfire,
      versions: VERSIONS,
      meter,
      log,
      metrics: () => askMetrics(plan),
      ...health,
      checks: guardChecks(guard, host.clock),
      guarded: guard.figures,
    }),
  })
  if (audit === undefined) return { ...door, guard }
  const close = async (): Promise<void> => {
    await door.close()
    await closeAudit(guard)
  }
  return { ...door, guard, close }
}

function membershipOf(plan: NodePlan, ready: ReadyShard): Membership {
  const { cluster, tree } = plan
  const ids = new Map(tree.initialMembers.map((name) => [name as string, memberId(cluster, name)]))
  let urls: ClientUrls = plan.clientUrls
  ready.serve(MEMBERS, (told) => {
    urls = told as ClientUrls
  })
  const member = (name: string): Member => ({
    id: memberId(cluster, name),
    name,
    peerUrls: [],
    clientUrls: urls[name] === undefined ? [] : [urls[name]],
    learner: false,
  })
  return {
    get clusterId() {
      return Atomics.load(plan.clusterId, 0)
    },
    memberId: memberId(cluster, tree.node),
    members: () => tree.initialMembers.map(member),
    idOf: (name) => ids.get(name),
    sizes: () => {
      const { diskBytes } = ready.host.store.stats()
      return { allocatedBytes: diskBytes, inUseBytes: diskBytes, quotaBytes: 0 }
    },
  }
}
