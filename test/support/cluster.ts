/** Runs a cluster of real node processes, controlled only through the command line and HTTP. */

import { readFileSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { createMonitoringToken } from '../../src/api/admin/monitoring.ts'
import type { ClientTls } from '../../src/client/endpoints.ts'
import {
  joinArguments,
  LOOPBACK,
  LocalCluster,
  type LocalNode,
  portOf,
} from '../../src/local/cluster.ts'
import { type Exit, nodeArguments } from '../../src/local/process.ts'
import { Child, runProgram } from './child.ts'
import type { LabHost } from './lab.ts'
import { fetchPage, type PageResponse } from './page.ts'
import { freePorts } from './ports.ts'
import { defaultShards, PLASMA } from './program.ts'
import { PROGRESS_TIMEOUT_MS } from './tier.ts'

export interface ClusterOptions {
  /** Number of initial members. */
  readonly nodes?: number
  /** Number of additional nodes. They have only the secret until the test calls `admit`. */
  readonly stores?: number
  /** `--set key=value` for every node. */
  readonly sets?: readonly string[]
  /** Use mutual TLS with certificates from `plasma init --tls`. */
  readonly tls?: boolean
  /** Gives each node a port for end users; see `usersEndpoint`. `sets` must name their issuer. */
  readonly usersPort?: boolean
  /**
   * Runs node i on `hosts[i]`. Its client and HTTP ports are exposed, and the public hosts are the
   * bootstrap addresses.
   */
  readonly hosts?: readonly LabHost[]
  /** The build that nodes start with. Default: `PLASMA`. */
  readonly program?: string
}

export type TestNode = LocalNode

export interface JoinOptions {
  /** Default: `voter`, or the role of `member`. */
  readonly role?: 'voter' | 'learner' | 'store'
  /** The index of the node that creates the ticket. Default: the first that runs. */
  readonly via?: number
  /** The ID of a reserved place. If the place has a name, it must be the next one, such as `n4`. */
  readonly member?: string
  /** For `join`: the host that runs the node. */
  readonly host?: LabHost
}

/** Halves the election timeout. For idle clusters: under load, it causes elections. */
export const SHORT_TICKS = 'raft.tickMs=50'

export const SECRET = 'a secret of the tests'

export class TestCluster {
  readonly directory: string
  readonly nodes: readonly LocalNode[]
  /** The credential with which `invite` and `join` create tickets, for `access: iam`. */
  token = ''
  /** The build that nodes start with from now on. */
  program: string
  /** Client TLS settings, or undefined without TLS. */
  readonly tls: ClientTls | undefined
  readonly #sets: readonly string[]
  readonly #hosts: (LabHost | undefined)[]
  readonly #local: LocalCluster<Child>
  /** By node. Empty without the option `usersPort`. */
  readonly #usersPorts: number[] = []

  private constructor(
    local: LocalCluster<Child>,
    { sets = [], tls = false, hosts = [], program = PLASMA }: ClusterOptions,
  ) {
    this.program = program
    this.#local = local
    this.directory = local.directory
    this.nodes = local.nodes
    this.#sets = sets
    this.#hosts = [...hosts]
    this.tls = tls ? clientTls(join(this.directory, CERTIFICATES)) : undefined
  }

  /** Writes the config files; starts nothing. */
  static async create(options: ClusterOptions = {}): Promise<TestCluster> {
    const { nodes = 3, stores = 0, hosts, tls } = options
    const local = await LocalCluster.create<Child>({
      name: 'test',
      nodes,
      secret: SECRET,
      freePorts,
    })
    const bootstrap = hosts
      ?.slice(0, nodes)
      .flatMap((host, i) =>
        host.kind === 'public' ? `${host.address}:${local.nodes[i]?.linkPort}` : [],
      )
    for (let i = 0; i < stores; i++) await local.addNode()
    for (const [i, node] of local.nodes.entries()) {
      await expose(node, hosts?.[i])
      local.writeConfig(node, `access: open\n${tls ? tlsOf(node.name) : ''}`, bootstrap)
    }
    if (tls) {
      const names = local.nodes.map(({ name }) => name).join()
      await plasma(['init', join(local.directory, 'issued'), '--tls', '--nodes', names])
    }
    const cluster = new TestCluster(local, options)
    if (options.usersPort) cluster.#usersPorts.push(...(await freePorts(local.nodes.length)))
    return cluster
  }

  /** Starts the initial members and waits until they are ready. Stops them all if one fails. */
  static async start(options: ClusterOptions = {}): Promise<TestCluster> {
    const cluster = await TestCluster.create(options)
    try {
      const initialMembers = cluster.nodes.slice(0, options.nodes ?? 3)
      await Promise.all(initialMembers.map((_, i) => cluster.startNode(i)))
    } catch (error) {
      await cluster.stop()
      throw error
    }
    return cluster
  }

  get endpoints(): readonly string[] {
    return this.nodes.map(({ endpoint }) => endpoint)
  }

  /** The `host:port` of a node's port for end users. It stays the same through restarts. */
  usersEndpoint(i: number): string {
    const port = this.#usersPorts[i]
    if (port === undefined) throw new Error(`node ${i} has no port for end users`)
    return `${LOOPBACK}:${port}`
  }

  /** The variables with which commands reach this cluster, except for a token. */
  get environment(): Record<string, string> {
    const certs = join(this.directory, CERTIFICATES)
    const tls = this.tls && {
      PLASMA_CACERT: join(certs, 'ca.crt'),
      PLASMA_CERT: join(certs, 'client.crt'),
      PLASMA_KEY: join(certs, 'client.key'),
    }
    return { ...tls, PLASMA_ENDPOINTS: this.endpoints.join(), XDG_CONFIG_HOME: this.directory }
  }

  node(i: number): LocalNode {
    const node = this.nodes[i]
    if (node === undefined) throw new Error(`there is no node ${i}`)
    return node
  }

  /** Starts a node and waits for its `ready` log line. */
  async startNode(i: number, ...args: readonly string[]): Promise<Child> {
    const child = this.launch(i, ...args)
    await child.waitUntilReady()
    return child
  }

  /** Adds a node with a ticket, starts it, and returns its index. It may still be catching up. */
  async join(options: JoinOptions = {}): Promise<number> {
    const i = this.nodes.indexOf(await this.#local.addNode())
    this.#hosts[i] = options.host ?? this.#hosts[i]
    await expose(this.node(i), this.#hosts[i])
    await this.admit(i, options)
    await this.startNode(i)
    return i
  }

  /**
   * Redeems a new ticket for a node that has never run, and replaces its config. Does not start it.
   */
  async admit(i: number, { role, via, member }: JoinOptions): Promise<void> {
    rmSync(this.node(i).file, { force: true })
    const flags = [...(role ? ['--role', role] : []), ...(member ? ['--member', member] : [])]
    const ticket = await this.invite(via ?? this.#firstRunning(), ...flags)
    await plasma(
      joinArguments(this.node(i), ticket, this.directory),
      {},
      this.#hosts[i],
      this.program,
    )
  }

  /** Runs `plasma invite` against a node, and returns the ticket. */
  invite(via: number, ...args: readonly string[]): Promise<string> {
    return this.run(['invite', '--endpoints', this.node(via).endpoint, ...args])
  }

  /** Runs a command against this cluster. Returns its output, or throws its error. */
  run(args: readonly string[], program = PLASMA): Promise<string> {
    return plasma(args, { ...this.environment, PLASMA_TOKEN: this.token }, undefined, program)
  }

  isRunning(i: number): boolean {
    return this.#local.processes.get(this.node(i))?.isRunning === true
  }

  #firstRunning(): number {
    return this.nodes.findIndex((_, i) => this.isRunning(i))
  }

  /** Starts a node without waiting. */
  launch(i: number, ...args: readonly string[]): Child {
    const node = this.node(i)
    // Always explicit, so that a test does not depend on the machine's core count.
    const shards = this.#sets.some((set) => set.startsWith('shards=')) ? [] : [defaultShards(i)]
    const users = i in this.#usersPorts ? [`users.port=${this.#usersPorts[i]}`] : []
    const sets = [...shards, ...users, ...this.#sets]
    const argv = [this.program, ...nodeArguments(node.file, sets), ...args]
    const options = { exitWithParent: true }
    const child =
      this.#hosts[i]?.spawn(process.execPath, argv, options) ??
      new Child(process.execPath, argv, options)
    this.#local.processes.set(node, child)
    return child
  }

  child(i: number): Child {
    const child = this.#local.processes.get(this.node(i))
    if (child === undefined) throw new Error(`node ${i} was never started`)
    return child
  }

  kill(i: number): Promise<Exit> {
    return this.child(i).stop('SIGKILL')
  }

  /** Returns a node's `/status`, or undefined if it does not respond. */
  async status(i: number): Promise<NodeStatus | undefined> {
    try {
      const { status, body } = await this.monitoringPage(i, '/status')
      return status === 200 ? (JSON.parse(body) as NodeStatus) : undefined
    } catch {
      return undefined
    }
  }

  /** Fetches a monitoring page, authenticated with a monitoring token. */
  monitoringPage(i: number, path: string): Promise<PageResponse> {
    const token = createMonitoringToken(SECRET, Date.now())
    return fetchPage({ address: this.node(i).http, path, token, tls: this.tls, timeoutMs: 10_000 })
  }

  /** Injects a fault. Requires `debug.faults=true`. */
  async fault(i: number, name: string, params: object): Promise<void> {
    await this.post(i, `/debug/faults/${name}`, params)
  }

  /** Posts JSON to a node's HTTP port and returns the parsed response. */
  async post(i: number, path: string, body: object = {}): Promise<unknown> {
    const response = await fetchPage({
      address: this.node(i).http,
      path,
      method: 'POST',
      body: JSON.stringify(body),
      tls: this.tls,
    })
    if (response.status !== 200) throw new Error(`${path}: ${response.status} ${response.body}`)
    return JSON.parse(response.body)
  }

  /** Waits for a Chainfire leader and returns its node index. */
  async leader(timeoutMs = 30_000): Promise<number> {
    let leader = -1
    await until(
      timeoutMs,
      () => `no leader was elected:\n${this.#lastLines()}`,
      async () => {
        const views = await this.#views()
        // A partitioned node may still claim leadership in an older term.
        const terms = views.map((view) => (view?.role === 'leader' ? view.term : 0))
        const newest = Math.max(...terms)
        leader = newest === 0 ? -1 : terms.indexOf(newest)
        return leader !== -1
      },
    )
    return leader
  }

  /** Waits until every node has a link to every other. A leader needs only a majority of them. */
  async waitForLinks(timeoutMs = 30_000): Promise<void> {
    const isLinked = (status: NodeStatus | undefined) =>
      status?.links.filter(({ connected }) => connected).length === this.nodes.length - 1
    await until(
      timeoutMs,
      () => `some links are missing:\n${this.#lastLines()}`,
      async () => (await Promise.all(this.nodes.map((_, i) => this.status(i)))).every(isLinked),
    )
  }

  /** Waits until every node has applied the highest index committed at the time of the call. */
  async waitForCatchUp(timeoutMs = PROGRESS_TIMEOUT_MS): Promise<void> {
    let goal = 0
    await until(
      timeoutMs,
      () => `not all nodes applied index ${goal}`,
      async () => {
        const views = await this.#views()
        if (goal === 0) goal = Math.max(...views.map((view) => view?.commitIndex ?? 0))
        return views.every((view) => view !== undefined && view.appliedIndex >= goal) && goal > 0
      },
    )
  }

  /** Stops all processes and removes the directory. */
  async stop(): Promise<void> {
    await Promise.all([...this.#local.processes.values()].map((child) => child.stop()))
    await this.#local.stop()
  }

  ready(i: number): { client: string; http: string; users?: string; links: string; pid: number } {
    return JSON.parse(readFileSync(join(this.node(i).data, 'ready.json'), 'utf8'))
  }

  async #views(): Promise<(GroupView | undefined)[]> {
    return (await Promise.all(this.nodes.map((_, i) => this.status(i)))).map(chainfireOf)
  }

  /** Returns the shard of a node that hosts a group. */
  async shardOf(i: number, group: string): Promise<number> {
    const shards = (await this.status(i))?.shards ?? []
    const found = shards.find(({ groups }) => groups.some((view) => view.group === group))
    if (found === undefined) throw new Error(`no shard of node ${i} hosts ${group}`)
    return found.shard
  }

  #lastLines(): string {
    return [...this.#local.processes.values()].flatMap(({ lines }) => lines.slice(-5)).join('\n')
  }
}

/** The output directory of `plasma init --tls`, relative to the cluster's directory. */
export const CERTIFICATES = 'issued/certs'

async function expose({ endpoint, http }: LocalNode, host: LabHost | undefined): Promise<void> {
  for (const address of [endpoint, http]) await host?.expose(portOf(address))
}

/** Returns the command's output, or throws its error. */
async function plasma(
  args: readonly string[],
  env: Record<string, string> = {},
  host?: LabHost,
  program = PLASMA,
): Promise<string> {
  const argv = [program, ...args]
  const options = { env, timeoutMs: PROGRESS_TIMEOUT_MS }
  const { code, stdout, stderr } = await (host?.run(process.execPath, argv, options) ??
    runProgram(process.execPath, argv, options))
  if (code !== 0) throw new Error(stderr)
  return stdout.trim()
}

const tlsOf = (name: string): string => `tls:
  cert: ./${CERTIFICATES}/${name}.crt
  key: ./${CERTIFICATES}/${name}.key
  ca: ./${CERTIFICATES}/ca.crt
  issuerCert: ./${CERTIFICATES}/node_ca.crt
  issuerKey: ./${CERTIFICATES}/node_ca.key
`

/** Reads the client certificate, its key and the CA certificate. */
export function clientTls(directory: string): { ca: string; cert: string; key: string } {
  const [ca, cert, key] = ['ca.crt', 'client.crt', 'client.key'].map((name) =>
    readFileSync(join(directory, name), 'utf8'),
  ) as [string, string, string]
  return { ca, cert, key }
}

/** Polls until the condition holds. On timeout, throws with the message from `describeFailure`. */
export async function until(
  timeoutMs: number,
  describeFailure: () => string,
  condition: () => Promise<boolean> | boolean,
): Promise<void> {
  const startMs = performance.now()
  while (!(await condition())) {
    const waitedMs = performance.now() - startMs
    if (waitedMs > timeoutMs) throw new Error(`after ${timeoutMs} ms: ${describeFailure()}`)
    // Most conditions ask a node, which needs the same cores for what the test waits for.
    await sleep(waitedMs < 1000 ? 50 : 150)
  }
}

export function isAlive(pid: number): boolean {
  try {
    return process.kill(pid, 0)
  } catch {
    return false
  }
}

export interface GroupView {
  readonly group: string
  readonly role: string
  readonly leader?: string
  readonly term: number
  readonly commitIndex: number
  readonly appliedIndex: number
  readonly revision: number
  readonly quiescent: boolean
  readonly voters: readonly string[]
  readonly learners: readonly string[]
}

/** The subset of `/status` that tests use. */
export interface NodeStatus {
  readonly clusterId: string
  readonly node: string
  readonly pid: number
  readonly noSync: boolean
  readonly users?: string
  readonly shards: readonly {
    readonly shard: number
    readonly isUserThread: boolean
    readonly isListenerThread: boolean
    readonly actors: number
    readonly batches: number
    readonly fallen: readonly string[]
    readonly groups: readonly GroupView[]
    readonly regions: { readonly peers: number; readonly leaders: number }
    /** Present on shards that authorize client requests. */
    readonly guard?: { readonly policy?: { readonly revision: number } }
  }[]
  readonly links: readonly {
    readonly name: string
    readonly connected: boolean
    readonly path?: string
    readonly relay?: string
    readonly rttMs?: number
    readonly sentBytes: number
    readonly receivedBytes: number
  }[]
}

export function chainfireOf(status: NodeStatus | undefined): GroupView | undefined {
  return status?.shards.flatMap(({ groups }) => groups).find(({ group }) => group === 'chainfire')
}
