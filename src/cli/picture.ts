/**
 * The live view of `plasma up`: a Chainfire summary, a node table and recent log lines. It polls
 * each node's HTTP status.
 */

import logUpdate from 'log-update'
import colors from 'picocolors'
import { glanceAt } from '../node/glance.ts'
import { askStatus, httpUrl } from './ask.ts'
import { credentialsOfNode } from './credentials.ts'
import type { KnownNode } from './nodes.ts'
import { notable } from './notable.ts'
import { type Asked, chainfireLine, chainfireOf, nodesTable } from './tables.ts'

const LOOK_EVERY_MS = 500
const LINES = 8
/** The rate is averaged over two seconds to keep it readable. */
const RATE_LOOKS = 5

interface Look {
  readonly atMs: number
  readonly revision: number
}

export class Picture {
  readonly #nodes: readonly KnownNode[]
  readonly #lines: string[] = []
  readonly #looks: Look[] = []
  #asked: readonly Asked[]
  #timer: NodeJS.Timeout | undefined
  #stopped = false

  constructor(nodes: readonly KnownNode[]) {
    this.#nodes = nodes
    this.#asked = nodes.map(({ config }) => ({ name: config.node, report: undefined }))
  }

  start(): void {
    void this.#look()
  }

  /** Stops polling when shutdown begins. */
  freeze(): void {
    this.#stopped = true
    clearTimeout(this.#timer)
    this.#draw(colors.dim('shutting down; press Ctrl-C again to force'))
  }

  /** Leaves the last frame on the terminal. */
  stop(): void {
    this.#stopped = true
    clearTimeout(this.#timer)
    this.#draw('')
    logUpdate.done()
  }

  take(line: string): void {
    const text = notable(line)
    if (text === undefined) return
    this.#lines.push(text)
    if (this.#lines.length > LINES) this.#lines.shift()
  }

  async #look(): Promise<void> {
    this.#asked = await Promise.all(
      this.#nodes.map(async ({ config }) => ({
        name: config.node,
        ...(await askStatus({
          url: httpUrl(config),
          credentials: () => credentialsOfNode(config),
          token: glanceAt(config),
        })),
      })),
    )
    if (this.#stopped) return
    this.#remember()
    this.#draw(colors.dim('press Ctrl-C to stop the cluster'))
    this.#timer = setTimeout(() => this.#look(), LOOK_EVERY_MS)
  }

  #draw(foot: string): void {
    const head = chainfireLine(this.#asked, this.#putsPerSecond())
    const parts = [head, nodesTable(this.#asked), this.#lines.join('\n'), foot]
    logUpdate(`\n${parts.filter((part) => part !== '').join('\n\n')}\n`)
  }

  #remember(): void {
    const revisions = this.#asked.map(({ report }) => report && chainfireOf(report)?.revision)
    const revision = Math.max(0, ...revisions.filter((each) => each !== undefined))
    this.#looks.push({ atMs: performance.now(), revision })
    if (this.#looks.length > RATE_LOOKS) this.#looks.shift()
  }

  /** Estimated from the growth of the revision. */
  #putsPerSecond(): number {
    const first = this.#looks[0]
    const last = this.#looks.at(-1)
    if (first === undefined || last === undefined || last.atMs <= first.atMs) return 0
    return Math.max(0, ((last.revision - first.revision) * 1000) / (last.atMs - first.atMs))
  }
}
