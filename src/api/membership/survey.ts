/**
 * Finds out which voters of each Raft group are healthy now, for `core/membership/tolerance.ts`.
 *
 * Heartbeats are not enough for that. They take ten seconds to show that a node has stopped, and
 * they do not show that a node which has just started is still catching up. So a survey asks every
 * node whether it runs, and the leader of every group how far its followers are. It also asks every
 * node for its links and its findings.
 *
 * A voter is healthy only if it could acknowledge a write now. So its disk must work and have
 * space, and within a second it must have all that its leader had committed when first asked. A
 * count of entries could not tell that, because entries differ in size and links in speed.
 */

import { memberOfGroup } from '../../actors/chainfire/group/protocol.ts'
import { type NamedGroup, SYSTEM } from '../../actors/chainfire/system/names.ts'
import { healthMonitorActor } from '../../actors/health-monitor/protocol.ts'
import { membershipActor } from '../../actors/membership/protocol.ts'
import type { NodeName } from '../../base/ids.ts'
import { Semaphore } from '../../base/semaphore.ts'
import { VERSION_0_6 } from '../../base/versions.ts'
import { type Finding, findingOf, mergeAcrossNodes } from '../../core/health/findings.ts'
import { peerOf } from '../../core/membership/group-plan.ts'
import type { PeerLink } from '../../core/membership/indirect-links.ts'
import { nodesOf, type Roster, replicasOf } from '../../core/membership/roster.ts'
import {
  describeQuorum,
  type Quorum,
  type SickVoter,
  stoppedBy,
  type Tolerance,
  toleranceOf,
  withLinks,
} from '../../core/membership/tolerance.ts'
import { askAsync, type ExternalCaller } from '../../runtime/index.ts'

/** The report at `/tolerance`. */
export interface ToleranceReport extends Tolerance {
  /** The names of all members. It is empty until the node has a cluster. */
  readonly nodes: readonly string[]
  /** The Raft groups. Of regions that are in the same situation, only the first is listed. */
  readonly quorums: readonly Quorum[]
  /**
   * All that is wrong with the cluster, the worst first. A node of Plasma 0.5 does not report it.
   */
  readonly findings?: readonly Finding[]
}

export interface SurveyDeps {
  readonly node: NodeName
  readonly external: ExternalCaller
  /** The groups that have a member on every voter and learner. */
  readonly groups: readonly NamedGroup[]
  readonly stores: SurveyedStores | undefined
  roster(): Roster | undefined
}

export const SURVEY_TIMEOUT_MS = 2000
const CONCURRENT_REGIONS = 64
const CATCH_UP_MS = 1000
const CATCH_UP_POLL_MS = 100

/** What the leader of a group says about its voters. */
export interface VoterProgress {
  readonly voters: number
  readonly isChanging: boolean
  readonly commit: number
  /**
   * The last index that each voter has, by its node. The voters that the leader cannot reach are
   * left out.
   */
  readonly matches: ReadonlyMap<NodeName, number>
}

export interface SurveyedGroup {
  readonly name: string
  readonly runsCode?: boolean
  /** Resolves to undefined if the group has no leader. */
  ask(): Promise<VoterProgress | undefined>
}

/** What a survey has learned about the nodes so far. A service may add to it. */
export interface SurveyedNodes {
  readonly running: Set<NodeName>
  readonly fullDisks: Set<NodeName>
  readonly zones: Map<string, string>
}

/** The service whose Raft groups are spread over the stores. Such groups come and go. */
export interface SurveyedStores {
  /** Such as `FlareDB`. */
  readonly title: string
  /** Resolves to undefined if the groups cannot be listed. */
  listGroups(nodes: SurveyedNodes): Promise<SurveyedGroup[] | undefined>
}

/** One Raft group during a survey. */
interface Group extends SurveyedGroup {
  readonly isOnStores?: true
  /** The commit index of the first answer, which the voters must reach. */
  goal?: number | undefined
  progress?: VoterProgress | undefined
}

const leaderless = (name: string): Quorum => ({ name, voters: 1, healthy: [] })

/** Never rejects. A group that does not answer counts as unavailable. */
export async function surveyCluster(deps: SurveyDeps): Promise<ToleranceReport> {
  const roster = deps.roster()
  if (roster !== undefined) return await new Survey(deps, roster).run()
  const quorums = deps.groups.slice(0, 1).map(({ title }) => leaderless(title))
  return { ...toleranceOf(quorums, new Map()), nodes: [], quorums, findings: [] }
}

class Survey {
  readonly #deps: SurveyDeps
  readonly #roster: Roster
  readonly #running = new Set<NodeName>()
  readonly #links = new Map<NodeName, readonly PeerLink[]>()
  readonly #fullDisks = new Set<NodeName>()
  readonly #stalledDisks = new Set<NodeName>()
  readonly #withoutCode = new Set<string>()
  readonly #findings: Finding[] = []
  readonly #zones = new Map<string, string>()

  constructor(deps: SurveyDeps, roster: Roster) {
    this.#deps = deps
    this.#roster = roster
  }

  async run(): Promise<ToleranceReport> {
    const nodes = nodesOf(this.#roster)
    await Promise.all(nodes.map((node) => this.#ping(node)))
    await Promise.all(
      [...this.#running].flatMap((node) => [this.#askLinks(node), this.#askHealth(node)]),
    )
    const groups = [
      ...this.#deps.groups.map((group) => this.#group(group)),
      ...(await this.#listOnStores()),
    ]
    await this.#awaitFollowers(groups)
    const present = await this.#withoutVanished(groups)
    const all = present.map((group) => this.#quorumOf(group))
    const onStores = new Set(present.flatMap(({ name, isOnStores }) => (isOnStores ? name : [])))
    // A node that has stopped answering since it reported its links cannot relay either.
    const links = new Map([...this.#links].filter(([node]) => this.#running.has(node)))
    const system = all[this.#deps.groups.findIndex(({ id }) => id === SYSTEM)]
    const quorums = withoutRepeats(all, onStores).map((quorum) =>
      withLinks(quorum, onStores.has(quorum.name) ? system : undefined, links),
    )
    const zones = new Map([...this.#zones].filter(([node]) => nodes.includes(node as NodeName)))
    const findings = mergeAcrossNodes([...this.#findings, ...this.#compareNodes(all, quorums)])
    return { ...toleranceOf(quorums, zones), nodes, quorums, findings }
  }

  async #ping(node: NodeName): Promise<void> {
    const actor = membershipActor.ref(node, SYSTEM)
    const result = await askAsync(
      this.#deps.external,
      actor,
      { kind: 'get-version' },
      SURVEY_TIMEOUT_MS,
    )
    if (result.ok && result.value !== undefined) this.#running.add(node)
  }

  async #askLinks(node: NodeName): Promise<void> {
    const actor = membershipActor.ref(node, SYSTEM)
    const result = await askAsync(
      this.#deps.external,
      actor,
      { kind: 'get-links' },
      SURVEY_TIMEOUT_MS,
    )
    if (!result.ok) this.#running.delete(node)
    else if (result.value !== undefined) this.#links.set(node, result.value)
  }

  /** A node of Plasma 0.5 has none. One that was upgraded has, also before the finalization. */
  async #hasHealthMonitor(node: NodeName): Promise<boolean> {
    if (this.#roster.clusterVersion >= VERSION_0_6 || node === this.#deps.node) return true
    const actor = membershipActor.ref(node, SYSTEM)
    const request = { kind: 'get-node-versions' } as const
    const result = await askAsync(this.#deps.external, actor, request, SURVEY_TIMEOUT_MS)
    if (result.ok) return result.value.versions.max >= VERSION_0_6
    this.#running.delete(node)
    return false
  }

  async #askHealth(node: NodeName): Promise<void> {
    if (!(await this.#hasHealthMonitor(node))) return
    const actor = healthMonitorActor.ref(node, '')
    const result = await askAsync(
      this.#deps.external,
      actor,
      { kind: 'get-health' },
      SURVEY_TIMEOUT_MS,
    )
    if (!result.ok) {
      this.#running.delete(node)
      return
    }
    this.#findings.push(...result.value.findings)
    if (result.value.impairments.includes('disk-full')) this.#fullDisks.add(node)
    if (result.value.impairments.includes('no-code')) this.#withoutCode.add(node)
    const { external } = this.#deps
    const written = await askAsync(external, actor, { kind: 'check-disk' }, SURVEY_TIMEOUT_MS)
    if (!written.ok) this.#stalledDisks.add(node)
  }

  /**
   * Asks all groups, and then asks those again that have no leader or a voter that is behind, for
   * up to `CATCH_UP_MS`.
   */
  async #awaitFollowers(groups: readonly Group[]): Promise<void> {
    const { external } = this.#deps
    const limit = new Semaphore(CONCURRENT_REGIONS)
    const update = async (group: Group): Promise<void> => {
      // A group whose leader changes meanwhile is judged by the last answer.
      group.progress = (await group.ask()) ?? group.progress
      group.goal ??= group.progress?.commit
    }
    const updateAll = (some: readonly Group[]) =>
      Promise.all(some.map((group) => limit.run(() => update(group))))
    await updateAll(groups)
    for (const endMs = external.nowMs() + CATCH_UP_MS; external.nowMs() < endMs; ) {
      const waiting = groups.filter(
        (group) => group.progress === undefined || this.#laggardsOf(group).length > 0,
      )
      if (waiting.length === 0) return
      await new Promise(
        (resolve) => external.after(CATCH_UP_POLL_MS, () => resolve(true)) || resolve(false),
      )
      await updateAll(waiting)
    }
  }

  /**
   * A region that was merged or dropped during the survey has no leader either, but is not
   * unavailable.
   */
  async #withoutVanished(groups: readonly Group[]): Promise<readonly Group[]> {
    const isSilent = ({ isOnStores, progress }: Group) => progress === undefined && isOnStores
    if (!groups.some(isSilent)) return groups
    const listed = await this.#listOnStores()
    if (!listed.some(({ isOnStores }) => isOnStores)) return groups
    const names = new Set(listed.map(({ name }) => name))
    return groups.filter((group) => !isSilent(group) || names.has(group.name))
  }

  /** If the groups cannot be listed, the whole service counts as one group without a leader. */
  async #listOnStores(): Promise<Group[]> {
    const { stores } = this.#deps
    if (stores === undefined) return []
    const nodes = { running: this.#running, fullDisks: this.#fullDisks, zones: this.#zones }
    const listed = await stores.listGroups(nodes)
    if (listed === undefined) return [{ name: stores.title, ask: async () => undefined }]
    return listed.map((group) => ({ ...group, isOnStores: true }))
  }

  #laggardsOf({ progress, goal = 0 }: Group): NodeName[] {
    return [...(progress?.matches ?? [])]
      .filter(([node, match]) => match < goal && this.#running.has(node))
      .map(([node]) => node)
  }

  #quorumOf(group: Group): Quorum {
    const { name, progress } = group
    if (progress === undefined) return leaderless(name)
    const { voters, isChanging, matches } = progress
    const laggards = this.#laggardsOf(group)
    const running = [...matches.keys()].filter((node) => this.#running.has(node)).sort()
    const sick = running.flatMap((node): SickVoter[] => {
      if (this.#fullDisks.has(node)) return [{ node, reason: 'disk-full' }]
      if (this.#stalledDisks.has(node)) return [{ node, reason: 'disk-stalled' }]
      return laggards.includes(node) ? [{ node, reason: 'behind' }] : []
    })
    const healthy = running.filter((node) => !sick.some((each) => each.node === node))
    const withoutCode = group.runsCode ? healthy.filter((node) => this.#withoutCode.has(node)) : []
    return {
      name,
      voters,
      healthy,
      isChanging,
      ...(sick.length > 0 && { sick }),
      ...(withoutCode.length > 0 && { withoutCode }),
    }
  }

  /** Returns the findings that no node can make about itself. */
  *#compareNodes(all: readonly Quorum[], distinct: readonly Quorum[]): Generator<Finding> {
    for (const node of nodesOf(this.#roster)) {
      if (!this.#running.has(node)) yield findingOf('node-down', node, this.#describeSilence(node))
      const behind = all.filter(({ sick }) =>
        sick?.some((each) => each.node === node && each.reason === 'behind'),
      )
      const others = behind.length > 1 ? ` and ${behind.length - 1} more Raft groups` : ''
      if (behind[0] !== undefined)
        yield findingOf(
          'follower-behind',
          node,
          `it lags more than a second behind in ${behind[0].name}${others}`,
        )
    }
    for (const quorum of stoppedBy(distinct, []))
      yield findingOf(
        'group-unavailable',
        quorum.name,
        `it refuses writes, because ${describeQuorum(quorum)}`,
      )
  }

  #describeSilence(node: NodeName): string {
    const { node: self } = this.#deps
    const hasLink = (from: NodeName) => this.#links.get(from)?.some(({ peer }) => peer === node)
    const witness = hasLink(self) === false ? [...this.#running].find(hasLink) : undefined
    return witness === undefined
      ? `it is stopping, is down, or cannot be reached from ${self}`
      : `its health is unknown: ${witness} reaches it, but ${self}, which was asked, does not`
  }

  /** Any member passes the request on to the leader, unless it is still catching up itself. */
  #group(group: NamedGroup): Group {
    const askOne = (node: NodeName) =>
      askAsync(
        this.#deps.external,
        memberOfGroup(group, node),
        { kind: 'get-view' },
        SURVEY_TIMEOUT_MS,
      )
    const ask = async (): Promise<VoterProgress | undefined> => {
      const replicas = replicasOf(this.#roster).filter((node) => this.#running.has(node))
      const answers = replicas.map(async (node) => {
        const result = await askOne(node)
        return result.ok ? result.value : Promise.reject(result.reason)
      })
      const view = await Promise.any(answers).catch(() => undefined)
      if (view === undefined) return undefined
      const reached = this.#roster.members
        .flatMap((member) => (member.state !== 'added' && peerOf(view, member)) || [])
        .filter(({ role, replication }) => role === 'voter' && replication !== 'unreachable')
      const voters = view.peers.filter(({ role }) => role === 'voter').length
      const matches = new Map(reached.map(({ node, match }) => [node, match]))
      return { voters, isChanging: view.isChanging, commit: view.commit, matches }
    }
    return { name: group.title, ask }
  }
}

/** Of the regions that are in the same situation, keeps only the first. */
function withoutRepeats(quorums: readonly Quorum[], onStores: ReadonlySet<string>): Quorum[] {
  const situationOf = ({ name, ...state }: Quorum): string =>
    onStores.has(name) ? JSON.stringify(state) : name
  return [...Map.groupBy(quorums, situationOf).values()].map(([first]) => first as Quorum)
}
