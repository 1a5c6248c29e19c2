/**
 * Decides which peers a node links with, bootstraps or joins the cluster, and detects when this
 * node itself is misconfigured. See docs/guides/membership.md.
 *
 * Two nodes are linked only if both have the same cluster ID and settings, and each has the other's
 * key in its roster. A peer can make a node exit only while that node is starting: an established
 * node rejects the peer. The exceptions are a newer roster that lacks the node, and a sole member
 * whose config describes another cluster, or whose cluster has gone on without its data directory.
 *
 * A removed node still knows the secret. So after the first removal, nothing that a peer says
 * counts unless its key is in the roster.
 */

import { type VersionRange, versionMismatch } from '../../base/versions.ts'
import {
  type ClusterConfig,
  configDifference,
  majorityOf,
  type NodeKey,
  type NodeProcess,
  type NodeProfile,
  type NodeStart,
} from './identity.ts'
import { withJoiningMembers } from './new-cluster.ts'
import { initialRoster, MAX_MEMBERS, nodesOf, peerUrlOf, type Roster, votersOf } from './roster.ts'
import {
  cacheAtStart,
  confirmedOf,
  type RosterCache,
  Witnesses,
  withClaimed,
  withConfirmed,
} from './roster-cache.ts'
import {
  isMember,
  isRejoining,
  mayRejoin,
  needsTicket,
  refusalOf,
  removalOf,
  replacementFix,
  supersedes,
} from './standing.ts'

export type Decision =
  | { readonly type: 'accept' }
  /**
   * Nothing is wrong, but one side is not ready. Try again soon. An `untrusted` peer is not in the
   * roster.
   */
  | { readonly type: 'wait'; readonly reason: string; readonly untrusted?: true }
  | { readonly type: 'reject'; readonly reason: string }
  | Exit

/** This node is at fault, and must stop. */
export interface Exit {
  readonly type: 'exit'
  /** It ends with the fix. */
  readonly reason: string
  /**
   * The node must not start again on this data directory, because it would serve clients before it
   * meets a peer.
   */
  readonly permanent?: true
  /** The node has lost its data directory, and can return with `--rejoin`. */
  readonly needsRejoin?: true
}

export interface AdmissionOptions {
  readonly self: NodeProcess
  readonly incarnation: string
  /** Those of this release. */
  readonly versions: VersionRange
  /** See `NodeProfile.isBootstrapNode`. */
  readonly isBootstrapNode: boolean
  /** From the data directory if it belongs to a cluster, otherwise from the config file. */
  readonly config: ClusterConfig
  /** The current value of `cluster.nodes` in the config file. */
  readonly configuredMembers: readonly string[]
  /** Undefined if the data directory belongs to no cluster. */
  readonly cache: RosterCache | undefined
  /** The data directory replaces one that was lost. */
  readonly rejoin: boolean
  /**
   * `plasma restore` created the data directory, so it must bootstrap a cluster and not join one.
   */
  readonly restored: boolean
  /**
   * Whether the start provably was this node's, but did not run on this copy of its data directory.
   */
  isMissingStart(start: string): boolean
  readonly lastStarts: readonly NodeStart[]
  /** Becomes the cluster ID if this node bootstraps the cluster. */
  readonly proposedId: string
  /** Called with every change of the cache. The first must be durable when it returns. */
  saveCache(cache: RosterCache): void
  /** Best effort: losing it only weakens the detection of outdated data directories. */
  saveLastStarts(starts: readonly NodeStart[]): void
}

/** A node that has been linked with a majority for this long is established. */
export const ESTABLISHED_MS = 10_000
/**
 * The link to a dead process ends within 3.5 s. One that outlasts this belongs to a live process.
 */
const DUPLICATE_TIMEOUT_MS = 6000
/** Time for a node to find its own cluster if another with the same node names responds first. */
const MINORITY_GRACE_MS = 2000
/** A peer that has not repeated its handshake for this long no longer counts as present. */
const PROFILE_TTL_MS = 5000

const ACCEPT: Decision = { type: 'accept' }
const wait = (reason: string): Decision => ({ type: 'wait', reason })
const reject = (reason: string): Decision => ({ type: 'reject', reason })
const exit = (reason: string): Decision => ({ type: 'exit', reason })

export class PeerAdmission {
  readonly #options: AdmissionOptions
  readonly #linked = new Map<string, NodeProcess>()
  readonly #lastStarts: Map<string, NodeStart>
  /** Members with a matching config that this node met before it had a cluster. */
  readonly #seenMembers = new Map<
    string,
    { readonly profile: NodeProfile; readonly atMs: number }
  >()
  /** Configured members that belong to another cluster or have other settings. */
  readonly #disagreeing = new Set<string>()
  /** For a sole member: peers of another cluster whose members are those of `configuredMembers`. */
  readonly #configuredCluster = new Set<string>()
  /**
   * By peer: the other process with this node's name that the peer is linked with, and the time at
   * which that was first seen.
   */
  readonly #duplicates = new Map<string, { readonly start: string; readonly sinceMs: number }>()
  readonly #witnesses = new Witnesses()
  #cache: RosterCache | undefined
  #running = false
  #established = false
  #majoritySinceMs: number | undefined
  #minoritySinceMs: number | undefined
  /** Until this time, another process with the same name has priority. */
  #yieldsUntilMs = Number.NEGATIVE_INFINITY

  constructor(options: AdmissionOptions) {
    this.#options = options
    this.#cache = options.cache && cacheAtStart(options.cache, options.self)
    this.#lastStarts = new Map(options.lastStarts.map((start) => [start.name, start]))
  }

  /** The newest roster that the node knows, which may be provisional. */
  get roster(): Roster | undefined {
    return this.#cache?.roster
  }

  /** The newest roster that is certainly committed. */
  get confirmedRoster(): Roster | undefined {
    return this.#cache && confirmedOf(this.#cache)
  }

  /** The roster's voters, or the initial members until there is a roster. */
  get voters(): readonly string[] {
    return this.roster === undefined ? this.#options.config.members : votersOf(this.roster)
  }

  /**
   * Whether this node needs no peer to serve. It must contact its bootstrap addresses before `run`.
   */
  get isSoleMember(): boolean {
    const { self, rejoin } = this.#options
    const [first, second] = this.voters
    return first === self.name && second === undefined && !rejoin
  }

  /**
   * The node's actors are running: links may be made from now on. A sole member bootstraps here.
   */
  run(): void {
    this.#running = true
    if (!this.isSoleMember) return
    this.#established = true
    if (this.roster === undefined) this.#bootstrap([])
  }

  profile(nowMs: number): NodeProfile {
    return {
      ...this.#options.self,
      incarnation: this.#options.incarnation,
      config: this.#options.config,
      roster: this.confirmedRoster,
      running: this.#running,
      established: this.#isEstablished(nowMs),
      isBootstrapNode: this.#options.isBootstrapNode,
      maxVersion: this.#options.versions.max,
      linked: [...this.#linked.values()].slice(0, MAX_MEMBERS),
      lastStarts: [...this.#lastStarts.values()],
    }
  }

  /** The other members that a node without a cluster still waits for. */
  missing(nowMs: number): string[] {
    const { config, self } = this.#options
    return config.members.filter((name) => name !== self.name && !this.#recentProfile(name, nowMs))
  }

  /**
   * Offers a roster: the word of the linked peer `from`, or else one from this node's own `system`
   * replica. Returns the reason to exit if it lacks this node. Afterwards the caller closes the
   * links that are `revoked`.
   */
  update(next: Roster, nowMs: number, from?: string): string | undefined {
    const cache = this.#cache
    if (from === undefined) return cache && this.#replace(cache, withConfirmed(cache, next), nowMs)
    const peer = this.#linked.get(from)
    return peer && this.#hear(peer, !this.revoked().includes(from), next, nowMs)
  }

  /**
   * Whether the process that has this name, here or on a link, is not the roster's member of that
   * name. That is so while a node that has lost its disk waits to take the member's place.
   */
  isRejoining(name: string): boolean {
    const { self } = this.#options
    const process = name === self.name ? self : this.#linked.get(name)
    return process !== undefined && this.roster !== undefined && !isMember(this.roster, process)
  }

  /** The linked peers that the roster no longer admits. */
  revoked(): string[] {
    const roster = this.roster
    const { members } = this.#options.config
    return [...this.#linked.values()]
      .filter((peer) => roster && !isMember(roster, peer) && !mayRejoin(roster, members, peer.name))
      .map(({ name }) => name)
  }

  /**
   * Decides on a peer that has proved its key and the cluster secret. May bootstrap or join the
   * cluster, or `update` the roster.
   */
  admit(peer: NodeProfile, nowMs: number): Decision {
    const roster = this.roster
    const isTrusted = roster !== undefined && isMember(roster, peer)
    const reason = peer.roster && this.#hear(peer, isTrusted, peer.roster, nowMs)
    if (reason !== undefined) return exit(reason)
    if (!isTrusted && roster?.secretAdmits === false) return this.#refuse(roster, peer)
    const split = this.#checkSuperseded(peer) ?? this.#checkSoleMember(peer)
    if (split !== undefined) return split
    const decision = this.#decide(peer, nowMs)
    if (decision.type === 'exit' && this.#isEstablished(nowMs)) return reject(decision.reason)
    if (decision.type !== 'accept') return decision
    const ready = this.#running && peer.running
    return ready ? ACCEPT : wait('one of the nodes is still starting')
  }

  linkUp({ name, key, start, address }: NodeProcess, nowMs: number): void {
    this.#linked.set(name, { name, key, start, address })
    this.#countMajority(nowMs)
    if (this.#lastStarts.get(name)?.start === start) return
    this.#lastStarts.delete(name)
    this.#lastStarts.set(name, { name, key, start })
    const [oldest] = this.#lastStarts.keys()
    if (this.#lastStarts.size > MAX_MEMBERS && oldest !== undefined) this.#lastStarts.delete(oldest)
    this.#options.saveLastStarts([...this.#lastStarts.values()])
  }

  linkDown(name: string, nowMs: number): void {
    this.#linked.delete(name)
    this.#countMajority(nowMs)
  }

  /**
   * A peer that only the confirmed roster lists is still a witness: a forgery may have removed it.
   */
  #hear(peer: NodeKey, isTrusted: boolean, next: Roster, nowMs: number): string | undefined {
    const cache = this.#cache
    if (cache === undefined) return undefined
    if (this.#witnesses.confirms(confirmedOf(cache), peer, next)) return this.update(next, nowMs)
    // One peer's word for an unsupported version must not stop this node.
    if (!isTrusted || this.#checkVersion(next) !== undefined) return undefined
    return this.#replace(cache, withClaimed(cache, next, peer.key), nowMs)
  }

  /** Returns the reason to exit if the new roster lacks this node, or needs another release. */
  #replace(current: RosterCache, next: RosterCache, nowMs: number): string | undefined {
    if (next === current) return undefined
    const { config, self } = this.#options
    const { roster } = next
    const mismatch = this.#checkVersion(confirmedOf(next))
    if (mismatch !== undefined) return mismatch
    const removal = removalOf(roster, self)
    if (removal === undefined && !isMember(roster, self)) {
      // Not saved: with that roster, the next start would pass for a rejoin.
      if (!mayRejoin(roster, config.members, self.name)) return needsTicket(roster, self.name)
      if (isMember(current.roster, self)) {
        return `the cluster knows ${self.name} by another data directory, which has replaced this one; set data to that directory, or if it is lost, ${replacementFix(true, self.name)}`
      }
    }
    this.#adopt(next)
    this.#countMajority(nowMs)
    return removal
  }

  /**
   * A sole member serves without asking anyone. This detects that it does so on an empty or
   * outdated data directory, beside the cluster that it belongs to. Only the confirmed roster tells
   * whether it serves alone: the peer may just have supplied the provisional one.
   */
  #checkSuperseded(peer: NodeProfile): Decision | undefined {
    const { config, self, rejoin } = this.#options
    const [ours, theirs] = [this.confirmedRoster, peer.roster]
    if (!this.#running || rejoin || !ours || !theirs || peer.name === self.name) return undefined
    if (votersOf(ours).join() !== self.name) return undefined
    const fix = `set data to the directory that ${self.name} last ran on, or if it is lost, see docs/guides/recovery.md`
    const stop = (problem: string): Decision => ({
      type: 'exit',
      reason: `${problem}; ${fix}`,
      permanent: true,
    })
    if (ours.clusterId === theirs.clusterId) {
      return this.#isOutdated(peer) ? stop(outdatedCopy(peer.name, self.name)) : undefined
    }
    const hasGrown = nodesOf(ours).length > 1
    if (hasGrown || this.#options.restored) return undefined
    if (peer.config.members.join() !== config.members.join()) return undefined
    return stop(
      `${self.name} created cluster ${ours.clusterId} in an empty data directory, but ${peer.name} belongs to ` +
        `cluster ${theirs.clusterId}, which also began with ${self.name}`,
    )
  }

  /**
   * Detects a sole member whose `cluster.nodes` was edited to list nodes of another cluster; it
   * would serve divergent data next to them. One such peer prevents it from starting. Once it runs,
   * it exits only for a quorum that matches its config.
   */
  #checkSoleMember(peer: NodeProfile): Decision | undefined {
    const { configuredMembers, self } = this.#options
    const configured = peer.name !== self.name && configuredMembers.includes(peer.name)
    const foreign = this.#otherCluster(peer)
    if (!this.isSoleMember || !configured || foreign === undefined) return undefined
    if (peer.config.members.join() === configuredMembers.join()) {
      this.#configuredCluster.add(peer.name)
    }
    if (this.#running && this.#configuredCluster.size < majorityOf(configuredMembers)) {
      return undefined
    }
    return exit(
      `${foreign.problem}; editing cluster.nodes does not merge clusters, so set it back to [${self.name}], or ${foreign.fix}`,
    )
  }

  #decide(peer: NodeProfile, nowMs: number): Decision {
    const { config, self } = this.#options
    const roster = this.roster
    if (peer.name === self.name) return this.#checkSameName(peer, nowMs)
    if (this.#options.restored && roster === undefined && peer.roster !== undefined) {
      return exit(
        `${self.name} holds a restored backup, but ${peer.name} belongs to cluster ${peer.roster.clusterId}; ` +
          `stop all nodes of that cluster, and give the other nodes of cluster.nodes empty data directories`,
      )
    }
    if (
      roster === undefined &&
      peer.roster?.secretAdmits === false &&
      !isMember(peer.roster, self)
    ) {
      return exit(needsTicket(peer.roster, self.name))
    }
    const disagreement = this.#disagreement(peer)
    if (disagreement !== undefined) return this.#resolveDisagreement(peer, disagreement, nowMs)
    this.#disagreeing.delete(peer.name)
    const holder = this.#linked.get(peer.name)
    if (holder !== undefined && isDuplicateProcess(holder, peer)) {
      return reject(`another process named ${peer.name} is connected${addressSuffix(holder)}`)
    }
    if (roster && !isMember(roster, peer) && !isRejoining(roster, config.members, peer)) {
      return this.#refuse(roster, peer)
    }
    const fault = this.#checkDuplicate(peer, nowMs) ?? this.#checkOutdated(peer, nowMs)
    if (fault !== undefined) return fault
    if (nowMs < this.#yieldsUntilMs && this.#linked.size === 0 && !this.#isEstablished(nowMs)) {
      return wait(`another process named ${self.name} is starting`)
    }
    if (roster === undefined) return this.#initialize(peer, nowMs)
    return peer.roster === undefined ? wait(`${peer.name} has not joined yet`) : ACCEPT
  }

  /** A peer outside the roster. If its own roster is newer, it may have joined since. */
  #refuse(roster: Roster, peer: NodeProfile): Decision {
    const foreign = this.#otherCluster(peer)
    if (foreign !== undefined) return reject(foreign.problem)
    const theirs = peer.roster
    if (theirs === undefined || !supersedes(theirs, roster) || !isMember(theirs, peer)) {
      return reject(refusalOf(roster, peer))
    }
    const reason = `${this.#options.self.name} has not yet heard from a member that ${peer.name} has joined`
    return { type: 'wait', reason, untrusted: true }
  }

  #checkSameName(peer: NodeProfile, nowMs: number): Decision {
    // Being established in another cluster is irrelevant here, unless this node has no other member
    // to decide.
    const unrelated = this.#otherCluster(peer) !== undefined && !this.isSoleMember
    // A member will tell this node that the peer has replaced it.
    const removed = peer.roster && removalOf(peer.roster, this.#options.self)
    const takesPrecedence =
      peer.established || (peer.roster !== undefined && this.roster === undefined)
    if (takesPrecedence && !unrelated && !removed) return exitAsDuplicate(peer)
    // Break the tie, or each process could link with some of the peers.
    const { self, isBootstrapNode } = this.#options
    const hasPriority =
      peer.isBootstrapNode === isBootstrapNode ? peer.start < self.start : peer.isBootstrapNode
    if (hasPriority && peer.roster?.clusterId === this.roster?.clusterId)
      this.#yieldsUntilMs = nowMs + PROFILE_TTL_MS
    return reject(`another process is also named ${peer.name}`)
  }

  #otherCluster({ name, roster }: NodeProfile): Disagreement | undefined {
    const [ours, theirs] = [this.roster?.clusterId, roster?.clusterId]
    if (ours === undefined || theirs === undefined || ours === theirs) return undefined
    return {
      problem: `this node's data directory belongs to cluster ${ours}, but ${name} belongs to cluster ${theirs}`,
      fix: "set data to this node's own directory, correct links.bootstrap, or start with --rejoin to join that cluster empty",
    }
  }

  /**
   * Explains why this node and the peer cannot be in one cluster, with the fix if this node is at
   * fault.
   */
  #disagreement(peer: NodeProfile): Disagreement | undefined {
    const foreign = this.#otherCluster(peer)
    if (foreign !== undefined) return foreign
    const ours = this.roster
    const difference = configDifference(this.#options.config, peer.config)
    if (difference === undefined) return undefined
    const { key, theirs } = difference
    const fix =
      key === 'cluster.nodes' && peer.roster !== undefined
        ? `editing it does not change the members of an existing cluster, so set it to ${theirs}`
        : `set it to ${theirs}${ours === undefined ? '' : ' and start with --update-settings'}`
    return {
      problem: `${key} is ${difference.ours} on this node, but ${theirs} on ${peer.name}`,
      fix,
    }
  }

  /**
   * An empty node yields to an initialized one. Between equals, the one that a majority disagrees
   * with exits.
   */
  #resolveDisagreement(peer: NodeProfile, { problem, fix }: Disagreement, nowMs: number): Decision {
    const { configuredMembers, self } = this.#options
    const yields = exit(`${problem}; ${fix}`)
    this.#seenMembers.delete(peer.name)
    if (peer.roster === undefined && this.roster !== undefined) return reject(problem)
    if (peer.roster !== undefined && this.roster === undefined) return yields
    // It would bootstrap alone, although the peer expects to bootstrap with it.
    const expected = [self, peer].every(({ name }) => peer.config.members.includes(name))
    if (this.isSoleMember && this.roster === undefined && expected) return yields
    // If the data directory is the wrong one, only the config names the right nodes.
    const judges = this.#otherCluster(peer) === undefined ? this.voters : configuredMembers
    if (judges.includes(peer.name)) this.#disagreeing.add(peer.name)
    const against = judges.filter((name) => this.#disagreeing.has(name))
    if (against.length < majorityOf(judges) || this.#linked.size > 0) {
      this.#minoritySinceMs = undefined
      return reject(problem)
    }
    this.#minoritySinceMs ??= nowMs
    return nowMs - this.#minoritySinceMs >= MINORITY_GRACE_MS ? yields : reject(problem)
  }

  /** Handles a peer that is linked with another process of this name, which may have just died. */
  #checkDuplicate(peer: NodeProfile, nowMs: number): Decision | undefined {
    const { self } = this.#options
    const otherProcess = peer.linked.find(
      (member) => member.name === self.name && isDuplicateProcess(member, self),
    )
    if (otherProcess === undefined) {
      this.#duplicates.delete(peer.name)
      return undefined
    }
    const known = this.#duplicates.get(peer.name)
    const sinceMs = known?.start === otherProcess.start ? known.sinceMs : nowMs
    this.#duplicates.set(peer.name, { start: otherProcess.start, sinceMs })
    // If the roster lists this key, the peer is behind, and will drop the node that this one
    // replaced.
    const replaced = otherProcess.key !== self.key && this.roster && isMember(this.roster, self)
    if (nowMs - sinceMs >= DUPLICATE_TIMEOUT_MS && !replaced) return exitAsDuplicate(otherProcess)
    return wait(`${peer.name} is still connected to another process named ${self.name}`)
  }

  /** Whether the peer has seen a start that the data directory does not list. */
  #isOutdated({ lastStarts }: NodeProfile): boolean {
    const { self, isMissingStart } = this.#options
    return lastStarts.some(({ key, start }) => key === self.key && isMissingStart(start))
  }

  #checkOutdated(peer: NodeProfile, nowMs: number): Decision | undefined {
    const { self } = this.#options
    // If this node is established, the other copy is the stray one.
    if (!this.#isOutdated(peer) || this.#isEstablished(nowMs)) return undefined
    const canRejoin =
      !this.roster || mayRejoin(this.roster, this.#options.config.members, self.name)
    return exit(
      `${outdatedCopy(peer.name, self.name)}; put the newer directory back, or ${replacementFix(canRejoin, self.name)}`,
    )
  }

  #initialize(peer: NodeProfile, nowMs: number): Decision {
    const { config, self, rejoin } = this.#options
    const voters: readonly string[] = peer.roster ? votersOf(peer.roster) : config.members
    if (voters.includes(peer.name)) this.#seenMembers.set(peer.name, { profile: peer, atMs: nowMs })
    if (peer.roster !== undefined) return this.#join(peer.name, peer.roster, nowMs)
    // All members must be present and empty: an absent one may hold the data of an existing
    // cluster.
    const profiles = config.members.slice(1).map((name) => this.#recentProfile(name, nowMs))
    const empty = profiles.flatMap((member) => (member && !member.roster ? [member] : []))
    const first = config.members[0] === self.name && !rejoin && !this.isSoleMember
    if (first && empty.length === profiles.length) this.#bootstrap(empty)
    return wait('the cluster is being bootstrapped')
  }

  /** The first roster of an empty node rests on the secret alone. */
  #join(peer: string, roster: Roster, nowMs: number): Decision {
    const { config, self, rejoin } = this.#options
    const mismatch = this.#checkVersion(roster)
    if (mismatch !== undefined) return exit(mismatch)
    const listed = isMember(roster, self)
    if (!listed && !mayRejoin(roster, config.members, self.name)) {
      return exit(needsTicket(roster, self.name))
    }
    if (rejoin) {
      const voters = votersOf(roster)
      const obstacle = rejoinObstacle(voters, self.name)
      if (obstacle !== undefined) return exit(obstacle)
      // Without a majority the rejoin could not complete, and the old data may be what the cluster
      // needs.
      const up = voters.filter(
        (voter) => this.#recentProfile(voter, nowMs)?.roster?.clusterId === roster.clusterId,
      )
      if (up.length < majorityOf(voters)) return wait('--rejoin needs a majority')
    } else if (!listed) {
      const reason = `the data directory is empty, but ${peer} knows ${self.name} by another data directory; set data to that directory, or if it is lost, ${replacementFix(true, self.name)}`
      return { type: 'exit', reason, needsRejoin: true }
    }
    this.#adopt({ roster })
    return ACCEPT
  }

  #bootstrap(others: readonly NodeProfile[]): void {
    const { proposedId, self, restored, versions } = this.#options
    const members = [self, ...others].map(({ name, key, address }) => ({
      name,
      key,
      peerUrls: address === '' ? [] : [peerUrlOf(address)],
    }))
    // A restore has already written the formats of this release.
    const limits = restored ? [] : others.map(({ maxVersion }) => maxVersion)
    const roster = initialRoster(proposedId, members, Math.min(versions.max, ...limits))
    this.#adopt({ roster: restored ? withJoiningMembers(roster, others) : roster })
  }

  #checkVersion({ clusterVersion }: Roster): string | undefined {
    return versionMismatch('the cluster', clusterVersion, this.#options.versions)
  }

  #adopt(cache: RosterCache): void {
    this.#cache = cache
    this.#seenMembers.clear()
    this.#disagreeing.clear()
    this.#options.saveCache(cache)
  }

  #recentProfile(name: string, nowMs: number): NodeProfile | undefined {
    const seenMembers = this.#seenMembers.get(name)
    return seenMembers !== undefined && nowMs - seenMembers.atMs < PROFILE_TTL_MS
      ? seenMembers.profile
      : undefined
  }

  #countMajority(nowMs: number): void {
    this.#established = this.#isEstablished(nowMs)
    const { voters } = this
    const reached = voters.filter(
      (name) => name === this.#options.self.name || this.#linked.has(name),
    )
    if (reached.length < majorityOf(voters)) this.#majoritySinceMs = undefined
    else this.#majoritySinceMs ??= nowMs
  }

  #isEstablished(nowMs: number): boolean {
    return this.#established || nowMs - (this.#majoritySinceMs ?? nowMs) >= ESTABLISHED_MS
  }
}

/** The other voters must be able to commit a rejoin without this node. */
export function rejoinObstacle(voters: readonly string[], node: string): string | undefined {
  if (voters.filter((name) => name !== node).length >= majorityOf(voters)) return undefined
  return (
    `--rejoin needs a majority of the members besides this node, which a cluster of ${voters.length} does not have; ` +
    'restore the data directory, or see docs/guides/recovery.md'
  )
}

interface Disagreement {
  readonly problem: string
  readonly fix: string
}

/**
 * Whether two processes with one name may both be alive, which is impossible at the same address.
 */
function isDuplicateProcess(a: NodeProcess, b: NodeProcess): boolean {
  return a.start !== b.start && (a.address === '' || a.address !== b.address)
}

const outdatedCopy = (peer: string, self: string): string =>
  `the data directory is an outdated copy: ${peer} has seen ${self} run on a newer one, whose votes and writes are missing here`

const addressSuffix = ({ address }: NodeProcess): string => (address === '' ? '' : ` at ${address}`)

function exitAsDuplicate(other: NodeProcess): Decision {
  return exit(
    `a node named ${other.name} is already running${addressSuffix(other)}; give this node a name and a data directory of its own, or stop the other one first`,
  )
}
