/**
 * Computes what a cluster can survive. A cluster serves everything while each of its Raft groups
 * has a voter that can reach a majority of healthy voters, so every answer here follows from a list
 * of those groups. `plasma status`, `plasma ok-to-stop` and the console get that list from
 * `api/membership/survey.ts`, which also asks for the links. The gauges get it from the stores'
 * heartbeats, and `plasma config check` from config files, so these two assume that all links are
 * direct.
 */

import { type IndirectLink, indirectLinksAmong, type PeerLink } from './indirect-links.ts'

/**
 * The search for nodes whose loss breaks links takes exponential time, so it tries, and promises,
 * at most this many nodes.
 */
const MAX_SEARCHED_LOSSES = 3

export interface SickVoter {
  readonly node: string
  readonly reason: 'behind' | 'disk-full' | 'disk-stalled'
}

const SICKNESSES = {
  behind: 'is still catching up',
  'disk-full': 'is short of disk space',
  'disk-stalled': 'cannot write to its disk',
}

/** The voters of one Raft group. */
export interface Quorum {
  /** Such as `Chainfire` or `region 12`. */
  readonly name: string
  /** The number of voters, including those that are down or have lost their disk. */
  readonly voters: number
  /**
   * The nodes of the voters that could acknowledge a write now. It is empty, like `sick`, if the
   * group is known to have no leader.
   */
  readonly healthy: readonly string[]
  /** The voters that run, but could not acknowledge a write now. Default: none. */
  readonly sick?: readonly SickVoter[]
  /**
   * The healthy voters that can follow but not lead, because they cannot run the group's actors.
   * Default: none.
   */
  readonly withoutCode?: readonly string[]
  /**
   * The group is in the middle of changing its voters, so a majority of `voters` may not be enough.
   */
  readonly isChanging?: boolean
  /** The pairs of healthy voters that have no direct link. Default: none. */
  readonly indirectLinks?: readonly IndirectLink[]
  /**
   * The system group, which a region's leader needs for timestamps and routes. Its `indirectLinks`
   * are those between its voters and this group's. It is left out if all such links are direct.
   */
  readonly system?: Quorum
}

export interface Tolerance {
  /**
   * How many more nodes can fail, whichever they are. It is -1 if some group is unavailable
   * already.
   */
  readonly spareNodes: number
  /** The zones whose loss would stop some group. Undefined if some healthy voter has no zone. */
  readonly criticalZones: readonly string[] | undefined
  /** Says the same for an operator, and names a group that sets each limit. */
  readonly text: string
}

/**
 * Returns how many more voters the group can lose after the `lost` nodes, or -1 if it has no
 * majority without them. It ignores the links.
 */
export function spareVoters(
  { voters, healthy, isChanging }: Quorum,
  lost: readonly string[] = [],
): number {
  const left = healthy.filter((node) => !lost.includes(node)).length
  const majority = Math.floor(voters / 2) + 1
  const needed = isChanging ? Math.max(majority, healthy.length) : majority
  return Math.max(-1, left - needed)
}

/**
 * Whether the group would have a leader without the `lost` nodes, and that leader could serve.
 *
 * It is not enough that one voter would reach a majority, because those others refuse to elect it
 * if its log is behind theirs. In a majority whose voters all reach each other, the one with the
 * longest log can win.
 */
function survives(quorum: Quorum, lost: readonly string[]): boolean {
  const { healthy, indirectLinks = [], system } = quorum
  const canServe = (node: string): boolean =>
    !lost.includes(node) &&
    reachesMajority(node, quorum, lost) &&
    (system === undefined || reachesMajority(node, system, lost))
  const needed = [...healthy, ...indirectLinks.flatMap(({ relays }) => relays)]
  // A group that loses nothing keeps its leader, and needs no election.
  if (!lost.some((node) => needed.includes(node))) return leadersOf(quorum).some(canServe)
  const broken = brokenLinks(quorum, lost)
  const canElectWithout = (left: readonly string[]): boolean => {
    if (spareVoters(quorum, left) < 0) return false
    const link = broken.find(({ ends }) => !ends.some((end) => left.includes(end)))
    if (link !== undefined) return link.ends.some((end) => canElectWithout([...left, end]))
    return leadersOf(quorum).some((node) => !left.includes(node) && canServe(node))
  }
  return canElectWithout(lost)
}

const brokenLinks = ({ indirectLinks = [] }: Quorum, lost: readonly string[]): IndirectLink[] =>
  indirectLinks.filter(({ relays }) => relays.every((node) => lost.includes(node)))

function reachesMajority(node: string, quorum: Quorum, lost: readonly string[]): boolean {
  const cutOff = brokenLinks(quorum, lost)
    .filter(({ ends }) => ends.includes(node))
    .flatMap(({ ends }) => ends.filter((end) => end !== node))
  return spareVoters(quorum, [...lost, ...cutOff]) >= 0
}

/** Returns all the indirect links on which the group depends. */
const linksOf = ({ indirectLinks = [], system }: Quorum): IndirectLink[] => [
  ...indirectLinks,
  ...(system?.indirectLinks ?? []),
]

const leadersOf = ({ healthy, withoutCode = [] }: Quorum): string[] =>
  healthy.filter((node) => !withoutCode.includes(node))

/**
 * Returns the groups that would have no majority without the `lost` nodes. That includes those
 * which have none now.
 */
export const stoppedBy = (quorums: readonly Quorum[], lost: readonly string[]): Quorum[] =>
  quorums.filter((quorum) => !survives(quorum, lost))

/**
 * Returns how many more nodes the group can lose after the `stopped` ones, whether they are voters
 * or relays, or -1 if it has no majority.
 */
function spareNodesOf(quorum: Quorum, stopped: readonly string[] = []): number {
  const left = (nodes: readonly string[]) => nodes.filter((node) => !stopped.includes(node))
  const links = linksOf(quorum).filter(({ ends }) => left(ends).length === 2)
  const spareByCount = spareVoters(quorum, stopped)
  if (links.length === 0) return Math.min(spareByCount, left(leadersOf(quorum)).length - 1)
  const limit = Math.min(spareByCount, MAX_SEARCHED_LOSSES)
  // At most `limit` nodes are removed, so a link with more relays than that cannot break.
  const scarceRelays = links.flatMap(({ relays }) => (left(relays).length <= limit ? relays : []))
  const voters = [...quorum.healthy, ...(quorum.system?.healthy ?? [])]
  const candidates = left([...new Set([...voters, ...scarceRelays])])
  const survivesAnyMore = (count: number, lost: readonly string[], from: number): boolean =>
    count === 0
      ? survives(quorum, lost)
      : candidates.every(
          (node, i) => i < from || survivesAnyMore(count - 1, [...lost, node], i + 1),
        )
  let spare = -1
  while (spare < limit && survivesAnyMore(spare + 1, stopped, 0)) spare++
  return spare
}

/** Returns the groups that could not lose `spare` more nodes after the `lost` ones. */
export const shortOfSpares = (
  quorums: readonly Quorum[],
  lost: readonly string[],
  spare: number,
): Quorum[] =>
  quorums.filter(
    (quorum) => !survives(quorum, lost) || (spare > 0 && spareNodesOf(quorum, lost) < spare),
  )

/**
 * Adds the links that a group depends on. `system` is the system group, if this group needs that
 * too. `reports` has the links of each running node that has reported them.
 */
export function withLinks(
  quorum: Quorum,
  system: Quorum | undefined,
  reports: ReadonlyMap<string, readonly PeerLink[]>,
): Quorum {
  const indirectLinks = indirectLinksAmong(quorum.healthy.toSorted(), reports)
  const linked = indirectLinks.length > 0 ? { ...quorum, indirectLinks } : quorum
  if (system === undefined) return linked
  const both = [...new Set([...quorum.healthy, ...system.healthy])].sort()
  const joins = (a: string, b: string) => quorum.healthy.includes(a) && system.healthy.includes(b)
  const between = indirectLinksAmong(both, reports).filter(
    ({ ends: [a, b] }) => joins(a, b) || joins(b, a),
  )
  return between.length > 0 ? { ...linked, system: { ...system, indirectLinks: between } } : linked
}

/** Whether the group is known to have a leader. */
export const hasLeader = ({ healthy, sick = [] }: Quorum): boolean =>
  healthy.length + sick.length > 0

/**
 * Returns a clause such as "region 12 has 2 of 3 voters healthy (n1, n2)". It also names the
 * group's most fragile link.
 */
export function describeQuorum(quorum: Quorum): string {
  const { name, voters, healthy, sick = [], isChanging } = quorum
  if (!hasLeader(quorum)) return `${name} has no leader`
  if (isChanging) return `${name} is changing its voters`
  const names = healthy.length > 0 ? ` (${healthy.toSorted().join(', ')})` : ''
  const reasons = sick.map(({ node, reason }) => `${node} ${SICKNESSES[reason]}`).join(' and ')
  const health = `${name} has ${healthy.length} of ${voters} voters healthy${names}${reasons && `, while ${reasons}`}`
  if (quorum.withoutCode?.length)
    return `${health}, but ${quorum.withoutCode.join(' and ')} cannot run the deployed code`
  const [link] = linksOf(quorum).toSorted((a, b) => a.relays.length - b.relays.length)
  if (link === undefined) return health
  const state =
    link.relays.length === 0 ? 'is down' : `needs ${link.relays.join(' or ')} as its relay`
  return `${health}, but the link between ${link.ends.join(' and ')} ${state}`
}

/** `quorums` must not be empty. `zones` gives the zone of each node that has one. */
export function toleranceOf(
  quorums: readonly Quorum[],
  zones: ReadonlyMap<string, string>,
): Tolerance {
  const [weakest, spareNodes] = quorums
    .map((quorum) => [quorum, spareNodesOf(quorum)] as const)
    .reduce((a, b) => (b[1] < a[1] ? b : a))
  const losses = zoneLosses(quorums, zones)
  const unlabelled = quorums.flatMap(({ healthy }) => healthy).find((node) => !zones.has(node))
  const criticalZones =
    zones.size > 0 && unlabelled === undefined ? losses.map(({ zone }) => zone) : undefined
  if (spareNodes < 0) {
    const text = `Part of the cluster is unavailable, because ${describeQuorum(weakest)}.`
    return { spareNodes, criticalZones, text }
  }
  const nodes = ['no more nodes', 'any 1 node'][spareNodes] ?? `any ${spareNodes} nodes`
  const sentences = [
    `The cluster can lose ${nodes}${spareNodes > 0 ? ' and still serve all its data' : ''}.`,
    `${describeQuorum(weakest).replace(/^./, (first) => first.toUpperCase())}.`,
  ]
  if (zones.size > 0 && unlabelled !== undefined)
    sentences.push(`The zone of ${unlabelled} is unknown, because it has no flare.labels.`)
  if (criticalZones?.length === 0) sentences.push('The cluster can lose any one zone.')
  for (const { zone, stopped } of losses)
    sentences.push(`The loss of zone ${zone} would stop ${stopped.name}.`)
  return { spareNodes, criticalZones, text: sentences.join(' ') }
}

/** Returns each zone whose loss would stop some group, with the first such group. */
function zoneLosses(quorums: readonly Quorum[], zones: ReadonlyMap<string, string>) {
  return [...new Set(zones.values())].sort().flatMap((zone) => {
    const nodes = [...zones.keys()].filter((node) => zones.get(node) === zone)
    const [stopped] = stoppedBy(quorums, nodes)
    return stopped === undefined ? [] : [{ zone, stopped }]
  })
}
