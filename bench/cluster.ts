/** The local nodes of Plasma or of a peer, and the clients that are connected to them. */

import { execFile } from 'node:child_process'
import { join, relative } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { promisify } from 'node:util'
import { connect, type FlareClient } from '../src/client/flaredb/index.ts'
import { joinArguments, LocalCluster, type LocalNode } from '../src/local/cluster.ts'
import { type Issuer, startIssuer } from '../src/local/issuer.ts'
import { nodeArguments } from '../src/local/process.ts'
import { PACKAGE_ROOT } from '../src/package/own-files.ts'
import { GrpcClient } from './clients/grpc-client.ts'
import { HttpClient } from './clients/http-client.ts'
import { LightClient } from './clients/light-client.ts'
import { ETCD } from './clients/methods.ts'
import { etcdArguments, NodeProcess } from './node-process.ts'
import { deployDbos } from './peers/dbos.ts'
import { type Deployment, isPeer } from './peers/peer.ts'
import { deployRestate } from './peers/restate.ts'
import { deployWorkerd } from './peers/workerd.ts'
import { setsOf } from './systems.ts'

const LAUNCHER = 'bin/plasma.js'
const PLASMA = join(PACKAGE_ROOT, LAUNCHER)
const MAX_OUTPUT_BYTES = 64 * 2 ** 20
const POLL_MS = 20
const READY_TIMEOUT_SECONDS = 60
/** etcd's default quota of 2 GiB is too small for the put rows on a fast machine. */
const ETCD_QUOTA = `--quota-backend-bytes=${8 * 2 ** 30}`

export interface ClusterOptions {
  /** The etcd executable. */
  readonly etcd: string
  /** Config overrides for Plasma, as `key=value`. */
  readonly sets: readonly string[]
  /** The directory of the clone whose nodes the system `baseline` runs. */
  readonly baseline: string | undefined
}

/** What a row may change about its clusters. Rows that share them must agree. */
export interface RowSettings {
  /** Default: 3. */
  readonly nodes?: number
  /** Config overrides for Plasma. They win over those of the command line. */
  readonly sets?: readonly string[]
  readonly usesIam?: boolean
  /** Plasma's nodes accept the tokens of the cluster's `issuer`. */
  readonly hasEndUsers?: boolean
  /** The files of the actors that Plasma's nodes load. */
  readonly actors?: readonly string[]
  readonly etcdFlags?: readonly string[]
}

export class Cluster {
  readonly isPlasma: boolean
  readonly nodes: readonly NodeProcess[]
  /** The nodes, and any other processes that the system needs. */
  readonly processes: NodeProcess[]
  /** The nodes that have joined since the start. They are among `processes`. */
  readonly joined: NodeProcess[] = []
  /** The number of keys that rows have loaded, by prefix. Later rows reuse them. */
  readonly loaded = new Map<string, number>()
  /** Whether a row has warmed it up. */
  isWarm = false
  /** The bootstrap credential, if IAM is on. */
  credential: string | undefined
  issuer: Issuer | undefined
  /** The config overrides of Plasma's nodes. */
  #sets: readonly string[] = []
  /** The clone whose program Plasma's nodes run. */
  #root = PACKAGE_ROOT
  readonly #local: LocalCluster
  /** Resolves if a node exits that has joined after `failOnCrash` was called. */
  readonly #joinedCrash = Promise.withResolvers<Error>()
  readonly #servesEtcd: boolean
  readonly #register: Deployment['register']
  readonly #usesIam: boolean
  readonly #rowClients: { close(): void }[] = []
  #controlClients: readonly GrpcClient[] = []
  #flareControl: FlareClient | undefined

  private constructor(
    system: string,
    local: LocalCluster,
    deployment: Deployment,
    usesIam: boolean,
  ) {
    this.isPlasma = !isPeer(system)
    this.nodes = deployment.nodes
    this.processes = [...deployment.nodes, ...(deployment.services ?? [])]
    this.#local = local
    this.#servesEtcd = this.isPlasma || system === 'etcd'
    this.#register = deployment.register
    this.#usesIam = usesIam
  }

  /**
   * `system` is a peer, or a variant of Plasma from `systems.ts`. The files go in a new directory
   * under `parent`.
   */
  static async create(system: string, parent: string, options: ClusterOptions, row: RowSettings) {
    const local = await LocalCluster.create({ name: 'bench', nodes: row.nodes ?? 3, parent })
    const issuer = row.hasEndUsers ? await startIssuer() : undefined
    const sets = [...(issuer?.sets ?? []), ...options.sets]
    const deployment = await deploy(system, local, { ...options, sets }, row)
    const cluster = new Cluster(system, local, deployment, row.usesIam ?? false)
    cluster.issuer = issuer
    cluster.#root = rootOf(system, options)
    cluster.#sets = [...sets, ...(row.sets ?? [])]
    return cluster
  }

  get endpoints(): string[] {
    return this.nodes.map(({ endpoint }) => endpoint)
  }

  /** A directory that is removed with the cluster. */
  get directory(): string {
    return this.#local.directory
  }

  /** Runs a command of `plasma` against the cluster, and returns its output. Throws if it fails. */
  plasma(...args: readonly string[]): Promise<string> {
    const running = this.nodes.filter(({ isRunning }) => isRunning)
    return runPlasma(
      args,
      running.map(({ endpoint }) => endpoint),
    )
  }

  /**
   * Starts another node of Plasma. `ticketArgs` returns the command that prints the ticket for a
   * node with this name.
   */
  async join(ticketArgs: (name: string) => readonly string[]): Promise<NodeProcess> {
    const node = await this.#local.addNode()
    const { ticket } = JSON.parse(await this.plasma(...ticketArgs(node.name), '--json'))
    await runPlasma(joinArguments(node, ticket, this.directory))
    const child = plasmaNode(this.#local, node, this.#sets, this.#root)
    this.joined.push(child)
    this.processes.push(child)
    child.start()
    void child.crashed.then(this.#joinedCrash.resolve)
    return child
  }

  /** Resolves when every node serves writes of etcd's API. Rows wait for actors themselves. */
  async start(): Promise<void> {
    for (const child of this.processes) child.start()
    if (this.#register !== undefined) await retry(READY_TIMEOUT_SECONDS, this.#register)
    if (!this.#servesEtcd) return
    if (this.#usesIam) this.credential = await this.#local.bootstrapCredential()
    const { endpoints, credential: token } = this
    this.#controlClients = endpoints.map((endpoint) => new GrpcClient(endpoint, token))
    if (this.isPlasma) this.#flareControl = connect({ endpoints, token })
    await this.writeThroughEveryNode()
  }

  async stop(): Promise<void> {
    this.closeRowClients()
    for (const client of [...this.#controlClients, this.#flareControl, this.issuer]) client?.close()
    await Promise.all(this.processes.map((child) => child.kill()))
    await this.#local.stop()
  }

  /** Resolves when every node has applied a new write, and so all earlier ones. */
  async writeThroughEveryNode(): Promise<void> {
    const put = (client: GrpcClient) => client.call(ETCD.put, { key: Buffer.from('probe') })
    const clients = this.#controlClients.filter((_, i) => this.nodes[i]?.isRunning)
    await Promise.all(clients.map((client) => retry(READY_TIMEOUT_SECONDS, () => put(client))))
  }

  /** The leader of the etcd API's Raft group. */
  leader(): Promise<NodeProcess> {
    return retry(READY_TIMEOUT_SECONDS, async () => {
      const found = (await this.#statuses()).find(
        ({ leader, header }) => leader === header?.memberId,
      )
      if (found === undefined) throw new Error('the cluster has no leader')
      return found.node
    })
  }

  /**
   * The term of the etcd API's Raft group and of each FlareDB region. Undefined for other systems.
   */
  async terms(): Promise<Map<string, number> | undefined> {
    if (!this.#servesEtcd) return undefined
    const statuses = await retry(READY_TIMEOUT_SECONDS, () => this.#statuses())
    const terms = new Map([['kv', Math.max(...statuses.map(({ raftTerm }) => Number(raftTerm)))]])
    for await (const { id, term } of this.#flareControl?.admin.regions() ?? []) {
      terms.set(`region ${id}`, Number(term))
    }
    return terms
  }

  /**
   * The Prometheus text of all running nodes. Empty with IAM, and for other systems than Plasma and
   * etcd.
   */
  async metrics(): Promise<string> {
    const scrape = async ({ http, endpoint }: NodeProcess): Promise<string> => {
      const response = await fetch(`http://${this.isPlasma ? http : endpoint}/metrics`)
      if (!response.ok) throw new Error(`/metrics has the status ${response.status}`)
      return response.text()
    }
    const nodes = this.nodes.filter(
      ({ isRunning }) => isRunning && this.#servesEtcd && !this.#usesIam,
    )
    const texts = nodes.map((node) => retry(READY_TIMEOUT_SECONDS, () => scrape(node)))
    return (await Promise.all(texts)).join('\n')
  }

  cpuSeconds(): number {
    return this.processes.reduce((sum, child) => sum + child.cpuSeconds(), 0)
  }

  /** Rejects as soon as any process exits by itself. */
  async failOnCrash(): Promise<never> {
    throw await Promise.race([
      this.#joinedCrash.promise,
      ...this.processes.map(({ crashed }) => crashed),
    ])
  }

  /** Closes the client when the current row ends. */
  closeAfterRow<Client extends { close(): void }>(client: Client): Client {
    this.#rowClients.push(client)
    return client
  }

  closeRowClients(): void {
    for (const client of this.#rowClients.splice(0)) client.close()
  }

  grpcClient({ endpoint }: NodeProcess): GrpcClient {
    return this.closeAfterRow(new GrpcClient(endpoint, this.credential))
  }

  /** Opens `count` connections, spread evenly over the nodes. */
  lightClients(count: number, token?: string): LightClient[] {
    return this.#spread(count, (endpoint) => new LightClient(endpoint, token))
  }

  /** Like `lightClients`, for calls to actors over HTTP/1.1. */
  httpClients(count: number): HttpClient[] {
    return this.#spread(count, (endpoint) => new HttpClient(endpoint))
  }

  /** The client prefers the node at index `first`, modulo the number of nodes. */
  flareClient(first = 0): FlareClient {
    const all = this.endpoints
    const endpoints = all.map((_, i) => all[(first + i) % all.length] as string)
    return this.closeAfterRow(connect({ endpoints }))
  }

  #spread<Client extends { close(): void }>(count: number, open: (endpoint: string) => Client) {
    const { endpoints } = this
    return Array.from({ length: count }, (_, i) =>
      this.closeAfterRow(open(endpoints[i % endpoints.length] as string)),
    )
  }

  #statuses() {
    const statusOf = async (node: NodeProcess, client: GrpcClient) => ({
      node,
      ...(await client.call(ETCD.status, {})),
    })
    return Promise.all(
      this.nodes.flatMap((node, i) =>
        node.isRunning ? [statusOf(node, this.#controlClients[i] as GrpcClient)] : [],
      ),
    )
  }
}

async function deploy(
  system: string,
  local: LocalCluster,
  options: ClusterOptions,
  { usesIam = false, actors = [], etcdFlags = [], sets: rowSets = [] }: RowSettings,
): Promise<Deployment> {
  if (system === 'restate') return deployRestate(local)
  if (system === 'workerd') return deployWorkerd(local)
  if (system === 'dbos') return deployDbos(local)
  const isEtcd = system === 'etcd'
  const root = rootOf(system, options)
  // A node must load actors that use the library of its own clone.
  const actorFiles = actors.map((file) => join(root, relative(PACKAGE_ROOT, file)))
  const sets = [
    ...setsOf(system),
    `access=${usesIam ? 'iam' : 'open'}`,
    `actors=${JSON.stringify(actorFiles)}`,
    ...options.sets,
    ...rowSets,
  ]
  const nodes = local.nodes.map((node) => {
    if (isEtcd) {
      const command = [options.etcd, ...etcdArguments(node, local.nodes), ETCD_QUOTA, ...etcdFlags]
      return new NodeProcess(local, node, command)
    }
    local.writeConfig(node, '')
    return plasmaNode(local, node, sets, root)
  })
  return { nodes }
}

const rootOf = (system: string, { baseline = PACKAGE_ROOT }: ClusterOptions): string =>
  system === 'baseline' ? baseline : PACKAGE_ROOT

/**
 * Returns a node that has yet to be started. `sets` are config overrides, and `root` is the clone
 * whose program it runs.
 */
export function plasmaNode(
  local: LocalCluster,
  node: LocalNode,
  sets: readonly string[],
  root = PACKAGE_ROOT,
): NodeProcess {
  const args = [join(root, LAUNCHER), ...nodeArguments(node.file, sets)]
  return new NodeProcess(local, node, [process.execPath, ...args])
}

/** Runs a command of `plasma`, and returns its output. Throws if it fails. */
export async function runPlasma(args: readonly string[], endpoints: readonly string[] = []) {
  const env = {
    ...process.env,
    ...(endpoints.length > 0 && { PLASMA_ENDPOINTS: endpoints.join() }),
  }
  const options = { env, maxBuffer: MAX_OUTPUT_BYTES }
  return (await promisify(execFile)(process.execPath, [PLASMA, ...args], options)).stdout
}

/** Calls `attempt` until it does not throw. After `seconds`, throws its last error. */
export async function retry<T>(seconds: number, attempt: () => T | Promise<T>): Promise<T> {
  const deadline = performance.now() + seconds * 1000
  for (;;) {
    try {
      return await attempt()
    } catch (error) {
      if (performance.now() > deadline) throw error
      await sleep(POLL_MS)
    }
  }
}
