/**
 * The health monitor keeps the list of what is wrong with its node. Each shard reports the node's
 * impairments, because a disk can be slow for the writes of only one shard. The main thread and the
 * placement driver add their findings (`core/health/findings.ts`). The monitor logs each finding
 * when it begins and ends, keeps the gauge `plasma_findings`, and answers those who ask.
 */

import {
  type Finding,
  findingOf,
  keyOf,
  MAX_FINDINGS,
  mergeFindings,
} from '../../core/health/findings.ts'
import type { Impairment } from '../../core/health/fitness.ts'
import {
  type Actor,
  type Context,
  defineBuiltInActor,
  type Handlers,
  type Timer,
} from '../../runtime/index.ts'
import { nodeKey } from '../../storage/keyspace.ts'
import {
  type HealthMonitorProtocol,
  healthMonitorActor,
  type NodeHealth,
  REPORT_INTERVAL_MS,
  type ShardHealth,
} from './protocol.ts'

/** An older report is from a source that has restarted, or whose next report was lost. */
const REPORT_VALID_MS = 2 * REPORT_INTERVAL_MS

/** Deleting a row that never exists takes a sync, and leaves nothing behind. */
const UNUSED_KEY = nodeKey('disk-check')

interface Report extends Partial<ShardHealth> {
  readonly atMs: number
  readonly findings?: readonly Finding[]
}

export const defineHealthMonitor = () =>
  defineBuiltInActor({
    ...healthMonitorActor,
    keys: [''],
    create: (context) => new HealthMonitor(context),
  })

class HealthMonitor implements Actor<HealthMonitorProtocol> {
  readonly #context: Context
  /** By source, or by the number of a shard. */
  readonly #reports = new Map<string | number, Report>()
  readonly #expiry: Timer
  #health: NodeHealth = { impairments: [], findings: [] }

  readonly handlers: Handlers<HealthMonitorProtocol> = {
    'shard-health': ({ shard, health }) => this.#onReport(shard, health),
    findings: ({ source, findings }) => this.#onReport(source, { findings }),
    'get-health': (_, caller) => caller.replyNow(this.#health),
    'check-disk': (_, caller) => {
      this.#context.write([{ type: 'delete', key: UNUSED_KEY }])
      caller.reply(undefined)
    },
  }

  constructor(context: Context) {
    this.#context = context
    this.#expiry = context.createTimer(() => this.#update())
  }

  inspect(): NodeHealth {
    return this.#health
  }

  #onReport(source: string | number, report: Omit<Report, 'atMs'>): void {
    this.#reports.set(source, { ...report, atMs: this.#context.nowMs })
    this.#update()
  }

  #update(): void {
    const { nowMs, self } = this.#context
    const reports = [...this.#reports.values()].filter(({ atMs }) => nowMs - atMs < REPORT_VALID_MS)
    const impairments = [...new Set(reports.flatMap((each) => each.impairments ?? []))].sort()
    const badLinks = reports.flatMap((each) => each.badLinks ?? [])
    const findings = mergeFindings([
      ...impairments.flatMap((each) => explain(each, self.node, badLinks) ?? []),
      ...reports.flatMap((each) => each.findings ?? []),
    ]).slice(0, MAX_FINDINGS)
    this.#publish(problemsAmong(this.#health.findings), problemsAmong(findings))
    this.#health = { impairments, findings }
    if (impairments.length + findings.length > 0) this.#expiry.start(REPORT_VALID_MS)
  }

  #publish(before: readonly Finding[], now: readonly Finding[]): void {
    const { log, meter } = this.#context
    for (const { cause, subject } of without(before, now))
      log.info({ cause, subject }, 'a problem has ended')
    for (const { cause, subject, text, fix } of without(now, before))
      log.warn({ cause, subject, reason: text, fix }, 'a problem has begun')
    for (const { cause } of [...before, ...now]) {
      const count = now.filter((each) => each.cause === cause).length
      // NaN removes the gauge.
      meter.gauge(`plasma_findings{cause="${cause}"}`, count || Number.NaN)
    }
  }
}

const problemsAmong = (findings: readonly Finding[]): Finding[] =>
  findings.filter(({ severity }) => severity !== 'ok')

const without = (findings: readonly Finding[], others: readonly Finding[]): Finding[] =>
  findings.filter((each) => !others.some((other) => keyOf(other) === keyOf(each)))

/**
 * Returns the finding for an impairment. The others are no faults, or have an alarm of their own.
 */
function explain(
  impairment: Impairment,
  node: string,
  badLinks: ShardHealth['badLinks'],
): Finding | undefined {
  const peersWith = (wanted: string): string =>
    [...new Set(badLinks.filter(({ state }) => state === wanted).map(({ peer }) => peer))].join(
      ', ',
    )
  switch (impairment) {
    case 'disk-full':
      return findingOf(
        impairment,
        node,
        'its disk is nearly full (below limits.minFreeBytes); the cluster accepts writes only while most voters have space',
      )
    case 'disk-slow':
      return findingOf(impairment, node, 'its disk is slow: writes often take more than 250 ms')
    case 'link-down':
      return findingOf(
        impairment,
        node,
        `its link to ${peersWith('down')} is down, although both nodes are running`,
      )
    case 'link-slow':
      return findingOf(
        impairment,
        node,
        `a round trip to ${peersWith('slow')} takes more than a second`,
      )
    case 'no-code':
      return findingOf(impairment, node, 'it cannot run the deployed code')
    default:
      return undefined
  }
}
