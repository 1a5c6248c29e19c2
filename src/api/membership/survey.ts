/**
 * Finds out which voters of each Raft group are healthy now, for `core/membership/tolerance.ts`.
 *
 * Heartbeats are not enough for that. They take ten seconds to show that a node has stopped, and they do not show that a
 * node which has just started is still catching up. So a survey asks every node whether it runs, and the leader of every group
 * which followers are current. It also asks every node for its links.
 */

import { groupActor } from '../../actors/chainfire/group/protocol.ts'
import { SYSTEM } from '../../actors/chainfire/system/group.ts'
import {
  driverActor,
  MAX_REGIONS_PER_MESSAGE,
} from '../../actors/flaredb/placement-driver/protocol.ts'
import { type RegionStatus, regionActor } from '../../actors/flaredb/region/protocol.ts'
import { membershipActor } from '../../actors/membership/protocol.ts'
import { type GroupId, groupId, type NodeName } from '../../base/ids.ts'
import { Semaphore } from '../../base/semaphore.ts'
import type { RegionView, StoreView } from '../../core/flaredb/placement/types.ts'
import { type RegionPeer, regionId } from '../../core/flaredb/region/types.ts'
import { zoneOf } from '../../core/membership/failure-domains.ts'
import { peerOf } from '../../core/membership/group-plan.ts'
import { indirectLinksAmong, type PeerLink } from '../../core/membership/indirect-links.ts'
import { nodesOf, type Roster, replicasOf } from '../../core/membership/roster.ts'
import { type Quorum, type Tolerance, toleranceOf } from '../../core/membership/tolerance.ts'
import { askAsync, type ExternalCaller } from '../../runtime/index.ts'

/** The report at `/tolerance`. */
export interface ToleranceReport extends Tolerance {
  /** The names of all members. It is empty until the node has a cluster. */
  readonly nodes: readonly string[]
  /** The Raft groups. Of regions that are in the same situation, only the first is listed. */
  readonly quorums: readonly Quorum[]
}

export interface SurveyDeps {
  readonly node: NodeName
  readonly external: ExternalCaller
  readonly hasFlare: boolean
  roster(): Roster | undefined
}

const TIMEOUT_MS = 2000
const CONCURRENT_REGIONS = 64
/** A follower that lacks more committed entries than this would delay writes noticeably if the majority needed it. */
const MAX_LAG_ENTRIES = 1000

const leaderless = (name: string): Quorum => ({ name, voters: 1, healthy: [] })

/** Never rejects. A group that does not answer counts as unavailable. */
export async function surveyCluster(deps: SurveyDeps): Promise<ToleranceReport> {
  const roster = deps.roster()
  if (roster !== undefined) return await new Survey(deps, roster).run()
  const quorums = [leaderless('Chainfire')]
  return { ...toleranceOf(quorums, new Map()), nodes: [], quorums }
}

class Survey {
  readonly #deps: SurveyDeps
  readonly #roster: Roster
  readonly #running = new Set<NodeName>()
  readonly #links = new Map<NodeName, readonly PeerLink[]>()
  #stores: readonly StoreView[] = []

  constructor(deps: SurveyDeps, roster: Roster) {
    this.#deps = deps
    this.#roster = roster
  }

  async run(): Promise<ToleranceReport> {
    const nodes = nodesOf(this.#roster)
    await Promise.all(nodes.map((node) => this.#ping(node)))
    await Promise.all([...this.#running].map((node) => this.#askLinks(node)))
    const groups = await Promise.all([
      this.#askGroup(groupId('chainfire'), 'Chainfire'),
      this.#askGroup(SYSTEM, 'the system group'),
      this.#deps.hasFlare ? this.#askRegions() : [],
    ])
    // A node that has stopped answering since it reported its links cannot relay either.
    const links = new Map([...this.#links].filter(([node]) => this.#running.has(node)))
    const quorums = groups.flat().map((quorum) => {
      const indirectLinks = indirectLinksAmong(quorum.healthy.toSorted(), links)
      return indirectLinks.length > 0 ? { ...quorum, indirectLinks } : quorum
    })
    const zones = new Map<string, string>()
    for (const store of this.#stores) {
      const zone = zoneOf(store)
      if (zone !== undefined && nodes.includes(store.name)) zones.set(store.name, zone)
    }
    return { ...toleranceOf(quorums, zones), nodes, quorums }
  }

  async #ping(node: NodeName): Promise<void> {
    const actor = membershipActor.ref(node, SYSTEM)
    const result = await askAsync(this.#deps.external, actor, { kind: 'get-version' }, TIMEOUT_MS)
    if (result.ok && result.value !== undefined) this.#running.add(node)
  }

  async #askLinks(node: NodeName): Promise<void> {
    const actor = membershipActor.ref(node, SYSTEM)
    const result = await askAsync(this.#deps.external, actor, { kind: 'get-links' }, TIMEOUT_MS)
    if (!result.ok) this.#running.delete(node)
    else if (result.value !== undefined) this.#links.set(node, result.value)
  }

  /** Any member passes the request on to the leader, unless it is still catching up itself. */
  async #askGroup(group: GroupId, name: string): Promise<Quorum> {
    const ask = (node: NodeName) =>
      askAsync(this.#deps.external, groupActor.ref(node, group), { kind: 'get-view' }, TIMEOUT_MS)
    const results = await Promise.all(
      replicasOf(this.#roster)
        .filter((node) => this.#running.has(node))
        .map(ask),
    )
    const view = results.find((result) => result.ok)?.value
    if (view === undefined) return leaderless(name)
    const healthy = this.#roster.members
      .flatMap((member) => (member.state !== 'added' && peerOf(view, member)) || [])
      .filter(({ role, replication }) => role === 'voter' && replication === 'current')
      .map(({ node }) => node)
      .filter((node) => this.#running.has(node))
    const voters = view.peers.filter(({ role }) => role === 'voter').length
    return { name, voters, healthy, isChanging: view.isChanging }
  }

  async #askRegions(): Promise<Quorum[]> {
    const { node, external } = this.#deps
    const driver = driverActor.ref(node, SYSTEM)
    const noDriver = [leaderless('FlareDB')]
    const listed = await askAsync(external, driver, { kind: 'list-stores' }, TIMEOUT_MS)
    if (!listed.ok) return noDriver
    this.#stores = listed.value.stores

    const limit = new Semaphore(CONCURRENT_REGIONS)
    const distinct = new Map<string, Quorum>()
    for (let from = regionId(0); ; ) {
      const request = {
        kind: 'list-regions',
        namespace: undefined,
        from,
        limit: MAX_REGIONS_PER_MESSAGE,
      } as const
      const page = await askAsync(external, driver, request, TIMEOUT_MS)
      if (!page.ok) return noDriver
      const asked = page.value.regions.map((region) => limit.run(() => this.#askRegion(region)))
      for (const quorum of await Promise.all(asked)) {
        const situation = `${quorum.voters} ${quorum.isChanging} ${quorum.healthy.toSorted()}`
        if (!distinct.has(situation)) distinct.set(situation, quorum)
      }
      if (page.value.next === undefined) return [...distinct.values()]
      from = page.value.next
    }
  }

  /** The placement driver may not know of a new leader yet, so the other replicas are asked too if necessary. */
  async #askRegion({ descriptor: { id, peers }, leader }: RegionView): Promise<Quorum> {
    const name = `region ${id}`
    for (const node of new Set([leader, ...peers.map(({ store }) => store)])) {
      if (node === undefined || !this.#running.has(node)) continue
      const result = await askAsync(
        this.#deps.external,
        regionActor.ref(node, `${id}`),
        { kind: 'status' },
        TIMEOUT_MS,
      )
      if (result.ok && result.value.role === 'leader') return this.#quorumOf(name, result.value)
      // Otherwise the survey would wait for this node once for each of its regions.
      if (!result.ok && result.reason === 'timeout') this.#running.delete(node)
    }
    return leaderless(name)
  }

  #quorumOf(name: string, { descriptor, self, followers, commit, joint }: RegionStatus): Quorum {
    const current = followers
      .filter(
        ({ state, down, match }) =>
          state === 'replicate' && !down && commit - match <= MAX_LAG_ENTRIES,
      )
      .map(({ peer }) => peer)
    const isHealthy = ({ peer, store, incarnation }: RegionPeer) =>
      (peer === self || current.includes(peer)) &&
      this.#running.has(store) &&
      this.#stores.some((each) => each.name === store && each.incarnation === incarnation)
    const voters = descriptor.peers.filter(({ role }) => role === 'voter')
    // In a joint configuration, the replica that is being demoted is still needed too.
    const healthy = (joint ? descriptor.peers : voters).filter(isHealthy).map(({ store }) => store)
    return { name, voters: voters.length, healthy, isChanging: joint }
  }
}
