/** A three-node cluster in a temporary directory, which `stop` removes. */

import { existsSync, readFileSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import type { App } from '../../node/config/apps.ts'
import { type ConfiguredNode, loadNodeConfigs } from '../node-configs.ts'
import { createTempConfigs } from '../temp-configs.ts'
import { type NodeProcess, startNode } from '../up.ts'
import { CheckFailed, retryFor } from './check.ts'

const READY_TIMEOUT_MS = 90_000
const RECENT_LINES = 5

export class TempCluster {
  readonly nodes: readonly ConfiguredNode[]
  readonly #directory: string
  readonly #running = new Map<ConfiguredNode, NodeProcess>()

  private constructor(directory: string) {
    this.#directory = directory
    this.nodes = loadNodeConfigs(directory, [])
  }

  /** Writes config files with currently free ports. Does not start the nodes. */
  static async create(apps: readonly App[]): Promise<TempCluster> {
    const { directory } = await createTempConfigs({ name: 'smoke', nodes: 3, access: 'iam', apps })
    return new TempCluster(directory)
  }

  async start(): Promise<void> {
    await Promise.all(this.nodes.map((node) => this.startNode(node)))
  }

  get endpoints(): readonly string[] {
    return this.nodes.map(({ config }) => `${config.client.host}:${config.client.port}`)
  }

  /** Waits for a node to write the bootstrap credential. */
  credential(): Promise<string> {
    const files = this.nodes.map(({ config }) => join(config.data, 'bootstrap-credential'))
    return retryFor(READY_TIMEOUT_MS, async () => {
      const file = files.find(existsSync)
      if (file === undefined) throw new CheckFailed('no node wrote a bootstrap credential')
      return readFileSync(file, 'utf8').trim()
    })
  }

  /** Resolves when the node logs that it is ready. */
  async startNode(node: ConfiguredNode): Promise<void> {
    const recent: string[] = []
    const ready = Promise.withResolvers<void>()
    const running = startNode(node, [], (line) => {
      recent.push(line)
      if (recent.length > RECENT_LINES) recent.shift()
      if (line.includes('"msg":"ready"')) ready.resolve()
    })
    this.#running.set(node, running)
    const failure = (problem: string): CheckFailed =>
      new CheckFailed(`${node.config.node} ${problem}: ${recent.join('\n')}`)
    running.exited.then((code) => ready.reject(failure(`exited with code ${code}`)))
    const timer = setTimeout(() => ready.reject(failure('is not ready')), READY_TIMEOUT_MS)
    await ready.promise.finally(() => clearTimeout(timer))
  }

  async kill(node: ConfiguredNode): Promise<void> {
    const running = this.#running.get(node)
    running?.process.kill('SIGKILL')
    await running?.exited
  }

  async stop(): Promise<void> {
    await Promise.all(this.nodes.map((node) => this.kill(node)))
    rmSync(this.#directory, { recursive: true, force: true })
  }
}
