/**
 * Reports, as coverage marks, the dangerous situations that only a view of all peers of a group can
 * show. Each is reported once per group and term.
 */

import type { PeerId } from '../../../src/base/ids.ts'
import type { RaftCore } from '../../../src/core/raft/core.ts'
import type { SimMark } from '../marks.ts'
import { isQuorum } from './quorums.ts'

export type OnMark = (name: SimMark, node: string) => void

interface ObservedNode {
  readonly name: string
  readonly up: boolean
}

interface Leader {
  readonly node: ObservedNode
  readonly term: number
  core: RaftCore
}

export class RaftSituations {
  readonly #onMark: OnMark
  /** By group, the latest leader that has committed an entry of its term. */
  readonly #leaders = new Map<string, Leader>()
  readonly #reported = new Set<string>()

  constructor(onMark: OnMark) {
    this.#onMark = onMark
  }

  observe(node: ObservedNode, group: string, core: RaftCore): void {
    const { leadership, configuration, term } = core
    const isJoint = configuration.outgoing.length > 0
    const mark = (name: SimMark): void => this.#markOnce(name, group, { node, term })
    const latest = this.#leaders.get(group)
    // After a restart, the recorded core no longer runs.
    if (latest?.node === node) latest.core = core
    if (leadership === undefined) {
      if (isJoint && core.campaign !== undefined) mark('raft.joint-campaign')
      return
    }
    if (latest === undefined || latest.term < term) {
      mark('raft.elected')
      if (core.commit < leadership.noopIndex) return
      this.#leaders.set(group, { node, term, core })
      if (
        latest?.node.up &&
        latest.core.leadership !== undefined &&
        latest.core.term === latest.term
      )
        this.#markOnce('raft.leader-deposed', group, latest)
    } else if (latest.term > term && !leadership.reads.isIdle) mark('raft.deposed-read')
    if (core.configurations.current.index > core.commit) mark('raft.change-proposed')
    if (!isJoint) return
    const isAhead = (peer: PeerId): boolean =>
      (peer === core.self ? core.unstable.persisted : (leadership.progress.get(peer)?.match ?? 0)) >
      core.commit
    if (isQuorum({ ...configuration, outgoing: [] }, isAhead)) mark('raft.joint-half-acknowledged')
  }

  #markOnce(name: SimMark, group: string, { node, term }: Omit<Leader, 'core'>): void {
    const key = `${name} ${group} ${term}`
    if (this.#reported.has(key)) return
    this.#reported.add(key)
    this.#onMark(name, node.name)
  }
}
