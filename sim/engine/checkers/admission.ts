/**
 * Checks what one process says and decides in its handshakes:
 * - its profile lists exactly its links, and the last start of every node that its data directory
 *   was ever linked with. Peers detect copied and outdated directories by these lists;
 * - if a peer is linked with another process of the same name, it does not link with that peer. It
 *   waits while that link could be one to a dead process, and exits if the link lasts;
 * - until it has a cluster, it names the initial members that are absent, and none that is present.
 */

import { isDeepStrictEqual } from 'node:util'
import type { Decision } from '../../../src/core/membership/admission.ts'
import type {
  ClusterConfig,
  NodeProcess,
  NodeProfile,
  NodeStart,
} from '../../../src/core/membership/identity.ts'
import type { Roster } from '../../../src/core/membership/roster.ts'
import { isListed } from './rosters.ts'

/** How long a link can outlive its process. */
const DEAD_LINK_MS = 3500
/** How long a duplicate process may keep waiting. */
const DUPLICATE_LIMIT_MS = 6000
/** How long a member counts as present after a handshake. */
const PRESENT_MS = 5000

interface CheckedProcess {
  readonly self: NodeProcess
  readonly config: ClusterConfig
  /** The data directory, which the process keeps writing. */
  readonly files: { readonly roster: Roster | undefined; readonly lastStarts: readonly NodeStart[] }
  report(invariant: string, message: string): void
}

/** All times are those of the process's monotonic clock. */
export class AdmissionChecker {
  readonly #process: CheckedProcess
  readonly #linked = new Map<string, NodeStart>()
  readonly #lastStarts: Map<string, NodeStart>
  /** The last handshake under each name. */
  readonly #met = new Map<string, { readonly peer: NodeProfile; readonly atMs: number }>()
  /** By peer and start of a duplicate: when the peer first listed it among its links. */
  readonly #firstListedMs = new Map<string, number>()
  /** By peer: the duplicate that this process is waiting for, and since when. */
  readonly #waiting = new Map<string, { readonly start: string; readonly sinceMs: number }>()

  constructor(process: CheckedProcess) {
    this.#process = process
    this.#lastStarts = new Map(process.files.lastStarts.map((start) => [start.name, start]))
  }

  onLinkUp(peer: NodeStart): void {
    this.#linked.set(peer.name, peer)
    this.#lastStarts.set(peer.name, peer)
    this.#compare('has saved the last starts', this.#process.files.lastStarts, this.#lastStarts)
  }

  onLinkDown(name: string): void {
    this.#linked.delete(name)
  }

  onProfile({ linked, lastStarts }: Pick<NodeProfile, 'linked' | 'lastStarts'>): void {
    this.#compare('announces the links', linked, this.#linked)
    this.#compare('announces the last starts', lastStarts, this.#lastStarts)
  }

  onDecision(peer: NodeProfile, decision: Decision, nowMs: number): void {
    this.#met.set(peer.name, { peer, atMs: nowMs })
    // Two processes of one name that meet each other do not have to wait.
    if (peer.name !== this.#process.self.name) this.#checkDuplicate(peer, decision, nowMs)
  }

  /** `missing` are the members that the process says it is waiting for. */
  onMissing(missing: readonly string[], nowMs: number): void {
    const { self, config, files } = this.#process
    if (files.roster !== undefined) return
    for (const name of new Set([...config.members, ...missing])) {
      const isNeeded = name !== self.name && config.members.includes(name)
      const isAbsent = isNeeded ? this.#isAbsent(name, nowMs) : false
      if (isAbsent === undefined || isAbsent === missing.includes(name)) continue
      const problem = isAbsent ? `omits ${name}, which is absent` : `wrongly includes ${name}`
      this.#report('missing', `lists [${missing.join(', ')}] as missing, which ${problem}`)
    }
  }

  /** Undefined if the node has answered, but may have been refused. */
  #isAbsent(name: string, nowMs: number): boolean | undefined {
    const { self, config } = this.#process
    const met = this.#met.get(name)
    if (met === undefined || nowMs - met.atMs >= PRESENT_MS) return true
    const isReady = met.peer.roster === undefined && isDeepStrictEqual(met.peer.config, config)
    return isReady && !this.#met.has(self.name) ? false : undefined
  }

  #checkDuplicate(peer: NodeProfile, decision: Decision, nowMs: number): void {
    const { self, files } = this.#process
    const exits = decision.type === 'exit' && decision.reason.includes('is already running')
    // An earlier process at the same address is certainly dead.
    const other = peer.linked.find(
      ({ name, address }) => name === self.name && address !== self.address,
    )
    if (other?.start !== this.#waiting.get(peer.name)?.start) this.#waiting.delete(peer.name)
    if (other === undefined) {
      if (exits) this.#report('duplicate', `exits as a duplicate, but ${peer.name} knows of none`)
      return
    }
    const link = `${peer.name} is linked with ${other.start}`
    const firstMs = this.#firstListedMs.get(link) ?? nowMs
    this.#firstListedMs.set(link, firstMs)
    const hasReplaced = other.key !== self.key && files.roster && isListed(files.roster, self)
    if (decision.type === 'accept') {
      this.#report('duplicate', `accepts a link although ${link}`)
    } else if (exits && hasReplaced) {
      this.#report('duplicate', `exits because ${link}, which it has replaced`)
    } else if (exits && nowMs - firstMs < DEAD_LINK_MS) {
      this.#report('duplicate', `exits only ${nowMs - firstMs} ms after it learned that ${link}`)
    } else if (decision.type === 'wait' && !decision.untrusted && !hasReplaced) {
      const sinceMs = this.#waiting.get(peer.name)?.sinceMs ?? nowMs
      this.#waiting.set(peer.name, { start: other.start, sinceMs })
      if (nowMs - sinceMs >= DUPLICATE_LIMIT_MS)
        this.#report('duplicate', `still waits ${nowMs - sinceMs} ms after it learned that ${link}`)
    }
  }

  #compare(verb: string, actual: readonly NodeStart[], model: Map<string, NodeStart>): void {
    const [found, expected] = [describe(actual), describe([...model.values()])]
    if (found !== expected) this.#report('profile', `${verb} [${found}] instead of [${expected}]`)
  }

  #report(invariant: string, problem: string): void {
    const { self } = this.#process
    this.#process.report(`identity.${invariant}`, `${self.name} (start ${self.start}) ${problem}`)
  }
}

const describe = (starts: readonly NodeStart[]): string =>
  starts
    .map(({ name, key, start }) => `${name} (start ${start}, key ${key.slice(0, 8)})`)
    .sort()
    .join(', ')
