/**
 * The live view of `plasma up`: a Chainfire summary, a node table and recent log lines. It polls
 * each node's HTTP status.
 */

import logUpdate from 'log-update'
import colors from 'picocolors'
import { glanceAt } from '../node/glance.ts'
import { fetchStatus, httpUrl } from './ask.ts'
import { credentialsOfNode } from './credentials.ts'
import type { ConfiguredNode } from './nodes.ts'
import { formatLogLine } from './notable.ts'
import { chainfireLine, chainfireOf, type NodeStatus, nodesTable } from './tables.ts'

const POLL_INTERVAL_MS = 500
const MAX_LOG_LINES = 8
/** The rate is averaged over two seconds to keep it readable. */
const RATE_SAMPLES = 5

interface Sample {
  readonly atMs: number
  readonly revision: number
}

export class LiveView {
  readonly #nodes: readonly ConfiguredNode[]
  readonly #lines: string[] = []
  readonly #samples: Sample[] = []
  #statuses: readonly NodeStatus[]
  #timer: NodeJS.Timeout | undefined
  #stopped = false

  constructor(nodes: readonly ConfiguredNode[]) {
    this.#nodes = nodes
    this.#statuses = nodes.map(({ config }) => ({ name: config.node, report: undefined }))
  }

  start(): void {
    void this.#poll()
  }

  /** Stops polling when shutdown begins. */
  freeze(): void {
    this.#stopped = true
    clearTimeout(this.#timer)
    this.#render(colors.dim('shutting down; press Ctrl-C again to force'))
  }

  /** Leaves the last frame on the terminal. */
  stop(): void {
    this.#stopped = true
    clearTimeout(this.#timer)
    this.#render('')
    logUpdate.done()
  }

  addLogLine(line: string): void {
    const text = formatLogLine(line)
    if (text === undefined) return
    this.#lines.push(text)
    if (this.#lines.length > MAX_LOG_LINES) this.#lines.shift()
  }

  async #poll(): Promise<void> {
    this.#statuses = await Promise.all(
      this.#nodes.map(async ({ config }) => ({
        name: config.node,
        ...(await fetchStatus({
          url: httpUrl(config),
          credentials: () => credentialsOfNode(config),
          token: glanceAt(config),
        })),
      })),
    )
    if (this.#stopped) return
    this.#recordSample()
    this.#render(colors.dim('press Ctrl-C to stop the cluster'))
    this.#timer = setTimeout(() => this.#poll(), POLL_INTERVAL_MS)
  }

  #render(foot: string): void {
    const head = chainfireLine(this.#statuses, this.#putsPerSecond())
    const parts = [head, nodesTable(this.#statuses), this.#lines.join('\n'), foot]
    logUpdate(`\n${parts.filter((part) => part !== '').join('\n\n')}\n`)
  }

  #recordSample(): void {
    const revisions = this.#statuses.map(({ report }) => report && chainfireOf(report)?.revision)
    const revision = Math.max(0, ...revisions.filter((each) => each !== undefined))
    this.#samples.push({ atMs: performance.now(), revision })
    if (this.#samples.length > RATE_SAMPLES) this.#samples.shift()
  }

  /** Estimated from the growth of the revision. */
  #putsPerSecond(): number {
    const first = this.#samples[0]
    const last = this.#samples.at(-1)
    if (first === undefined || last === undefined || last.atMs <= first.atMs) return 0
    return Math.max(0, ((last.revision - first.revision) * 1000) / (last.atMs - first.atMs))
  }
}
