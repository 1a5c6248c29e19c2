/**
 * Makes the findings (`core/health/findings.ts`) whose facts only the node's main thread can
 * collect, and reports them to the health monitor.
 */

import { healthMonitorActor, REPORT_INTERVAL_MS } from '../../actors/health-monitor/protocol.ts'
import {
  type Cause,
  type Finding,
  findingOf,
  keyOf,
  MAX_FINDINGS,
} from '../../core/health/findings.ts'
import type { ExternalCaller } from '../../runtime/index.ts'
import { compactionDebtOf, OVERLOADED_DEBT } from '../../storage/compaction-debt.ts'
import type { StoreStats } from '../../storage/store.ts'
import type { NodeSpec } from '../spec.ts'
import { findingsInReports } from './report-findings.ts'
import type { GroupReport, ShardReport } from './status-report.ts'

export interface FindingSources {
  readonly spec: Pick<NodeSpec, 'sync'> & {
    readonly tree: Pick<NodeSpec['tree'], 'node' | 'limits'>
  }
  readonly external: Pick<ExternalCaller, 'send' | 'nowMs'>
  shardReports(): Promise<readonly ShardReport[]>
  disk(): Pick<StoreStats, 'levelZeroFiles'>
  /** Returns those of the node's services, certificates and backups. */
  ofParts(shards: readonly ShardReport[]): readonly Finding[]
}

/**
 * These are findings only once they have lasted longer than an election, or than the restart of a
 * thread.
 */
const TRANSIENT: readonly string[] = ['no-leader', 'component-failed'] satisfies Cause[]
const MIN_LASTING_MS = 4000

export class NodeFindings {
  readonly #sources: FindingSources
  readonly #timer = setInterval(
    () => void this.#sources.shardReports().then((shards) => this.update(shards)),
    REPORT_INTERVAL_MS,
  ).unref()
  /** Since when each finding has been present, by `keyOf`. */
  #sinceMs = new Map<string, number>()

  constructor(sources: FindingSources) {
    this.#sources = sources
  }

  /**
   * Reports the findings now. A request for the node's status calls this too, so that its answer is
   * current.
   */
  update(shards: readonly ShardReport[]): void {
    const { spec, external } = this.#sources
    const { node } = spec.tree
    const groups = shards.flatMap((shard) => shard.groups)
    const present = [
      ...ofLeaders(node, groups),
      ...findingsInReports(node, shards, !spec.sync),
      ...ofStore(this.#sources),
      ...this.#sources.ofParts(shards),
    ]
    const nowMs = external.nowMs()
    this.#sinceMs = new Map(present.map(keyOf).map((key) => [key, this.#sinceMs.get(key) ?? nowMs]))
    const isLasting = (finding: Finding): boolean =>
      nowMs - (this.#sinceMs.get(keyOf(finding)) ?? nowMs) >= MIN_LASTING_MS
    const findings = present
      .filter((finding) => !TRANSIENT.includes(finding.cause) || isLasting(finding))
      .slice(0, MAX_FINDINGS)
    external.send(healthMonitorActor.ref(node, ''), { kind: 'findings', source: 'node', findings })
  }

  close(): void {
    clearInterval(this.#timer)
  }
}

function* ofLeaders(node: string, groups: readonly GroupReport[]): Generator<Finding> {
  const names = groups.filter(({ leader }) => leader === undefined).map(({ group }) => group)
  if (names.length > 0)
    yield findingOf(
      'no-leader',
      node,
      `it knows no leader of the group ${names.join(' or ')}, so its clients cannot write`,
    )
}

/** A lower compaction debt is part of any large load, and still allows megabytes per second. */
const NOTICEABLE_DEBT = 3

function* ofStore(sources: FindingSources): Generator<Finding> {
  const { tree } = sources.spec
  const { node } = tree
  const debt = compactionDebtOf(sources.disk())
  if (debt >= NOTICEABLE_DEBT)
    yield findingOf(
      'store-overloaded',
      node,
      debt >= OVERLOADED_DEBT
        ? 'its store cannot compact as fast as clients write, so it refuses writes for moments'
        : 'its store cannot compact as fast as clients write, so writes to its regions are slowed down',
    )
}

export function formatAge(ms: number): string {
  const minutes = Math.floor(ms / 60_000)
  if (minutes === 0) return `${Math.floor(ms / 1000)} s`
  return minutes < 120 ? `${minutes} min` : `${Math.floor(minutes / 60)} h`
}
