/**
 * Checks the valid configs of one cluster against each other. An error would keep a node from
 * starting or from linking. A warning means that the cluster would run, but survive less than it
 * seems to, or behave differently under each leader.
 */

import { isWildcard } from '../../base/ip.ts'
import { differingSettings, type Setting, sortedMembers } from '../../core/membership/identity.ts'
import type { Tolerance } from '../../core/membership/tolerance.ts'
import { hostPort, isLoopback, parseAdvertised } from '../config/addresses.ts'
import type { NodeConfig, PlannedCluster, Remark } from '../config/format.ts'
import type { ConfigProblem } from '../config/problem.ts'
import { plannedCluster } from './planned-tolerance.ts'
import { clusterSettings, tuningSettings } from './settings.ts'

export interface CheckedConfig {
  readonly config: NodeConfig
  /** Returns the file and line of a key. */
  locate(key: string): string
}

export interface ClusterCheck {
  readonly errors: readonly ConfigProblem[]
  readonly warnings: readonly ConfigProblem[]
  /** Undefined if the files do not show a cluster that could run. */
  readonly tolerance?: Tolerance
}

type PairRule = (config: NodeConfig, earlier: NodeConfig) => Iterable<Remark>

/** `areAll` says that these are meant to be the configs of all nodes. */
export function checkTogether(
  nodes: readonly CheckedConfig[],
  areAll = nodes.length > 1,
): ClusterCheck {
  const [first, ...others] = nodes
  const errors = [...checkPairs(nodes, disagreements), ...checkPairs(nodes, collisions)]
  const warnings = [
    ...checkPairs(nodes, differences),
    ...nodes.flatMap((node) => located(node, ownWarnings(node.config))),
  ]
  if (first === undefined || errors.length > 0) return { errors, warnings }
  if (areAll) warnings.push(...restoreWarnings(nodes))
  if (others.length === 0 && !namesMembers(first.config)) return { errors, warnings }
  const planned = plannedCluster([first.config, ...others.map(({ config }) => config)])
  warnings.push(...located(first, layoutWarnings(first.config, planned)))
  return { errors, warnings, tolerance: planned.tolerance }
}

/**
 * Whether one config says who the members are. That of a joiner does not. Nor does that of a user's
 * program, whose cluster grows by tickets while `cluster.nodes` keeps naming the founders.
 */
const namesMembers = ({ cluster, format }: NodeConfig): boolean =>
  cluster.nodes.length > 0 && !format.services.some(({ isEmbedded }) => isEmbedded)

/**
 * A restore creates a new cluster, from the configs alone. It writes the data of the first node
 * in `cluster.nodes`, which then waits for all others in that list. A running cluster ignores the
 * list, so nothing else shows that it has become wrong.
 */
function restoreWarnings(nodes: readonly CheckedConfig[]): ConfigProblem[] {
  const fix = 'list the current voters in cluster.nodes of all configs'
  const founder = nodes.find(({ config }) => config.cluster.nodes.length > 0) ?? nodes[0]
  if (founder === undefined || founder.config.format.services.some(({ isEmbedded }) => isEmbedded))
    return []
  const listed = founder.config.cluster.nodes
  const missing = listed.filter((name) => !nodes.some(({ config }) => config.node === name))
  const message =
    listed.length === 0
      ? 'is missing from all these files, so they cannot restore a backup'
      : `names ${missing.join(', ')}, for which there is no config here; a cluster that is restored with these files would wait forever`
  const isFine = listed.length > 0 && missing.length === 0
  return isFine ? [] : located(founder, [['cluster.nodes', message, fix]])
}

const located = ({ locate }: CheckedConfig, findings: Iterable<Remark>): ConfigProblem[] =>
  Array.from(findings, ([path, message, fix]) => ({ location: locate(path), path, message, fix }))

/**
 * Compares each config with the earlier ones, except those that have been reported for the same
 * key.
 */
function checkPairs(nodes: readonly CheckedConfig[], rule: PairRule): ConfigProblem[] {
  const reported = new Map<string, ConfigProblem>()
  for (const [i, node] of nodes.entries())
    for (const [j, earlier] of nodes.slice(0, i).entries())
      for (const problem of located(node, rule(node.config, earlier.config)))
        if (![i, j].some((index) => reported.has(`${index} ${problem.path}`)))
          reported.set(`${i} ${problem.path}`, problem)
  return [...reported.values()]
}

function* unequal(
  settingsOf: (config: NodeConfig) => Setting[],
  config: NodeConfig,
  other: NodeConfig,
): Iterable<Remark> {
  for (const { key, ours, theirs } of differingSettings(settingsOf(config), settingsOf(other)))
    yield [key, `is ${ours}, but ${theirs} for ${other.node}`, 'give all nodes the same value']
}

function identitySettings(config: NodeConfig): Setting[] {
  const { name, nodes } = config.cluster
  const members: Setting[] =
    nodes.length > 0 ? [['cluster.nodes', `[${sortedMembers(nodes).join(', ')}]`]] : []
  return [['cluster.name', name], ...members, ...clusterSettings(config)]
}

function* disagreements(config: NodeConfig, other: NodeConfig): Iterable<Remark> {
  yield* unequal(identitySettings, config, other)
  const theirs = [other.cluster.secret].flat()
  if (![config.cluster.secret].flat().some((secret) => theirs.includes(secret)))
    yield ['cluster.secret', `differs from that of ${other.node}`, 'give all nodes the same secret']
}

/** Returns the address by which a config identifies its machine, if it does. */
function machineOf({ links, client }: NodeConfig): string | undefined {
  if (!isWildcard(links.host)) return links.host
  const advertised = client.advertise && parseAdvertised(client.advertise)?.host
  // Clients may reach all nodes through one load balancer, but links go to the machine.
  return advertised && links.bootstrap.includes(hostPort(advertised, links.port))
    ? advertised
    : undefined
}

function* collisions(config: NodeConfig, other: NodeConfig): Iterable<Remark> {
  if (config.node === other.node)
    yield ['node', `another file configures ${config.node} too`, 'give each node its own name']
  const machine = machineOf(config)
  if (machine === undefined || machine !== machineOf(other)) return
  const taken = `is also used by ${other.node}, on the same machine`
  if (config.data === other.data) yield ['data', taken, 'give each node its own directory']
  for (const key of ['client', 'http', 'links'] as const) {
    const [ours, theirs] = [config[key], other[key]]
    const overlaps = ours.host === theirs.host || [ours.host, theirs.host].some(isWildcard)
    if (overlaps && ours.port !== 0 && ours.port === theirs.port)
      yield [`${key}.port`, taken, 'choose another port, or correct the address']
  }
}

function* differences(config: NodeConfig, other: NodeConfig): Iterable<Remark> {
  yield* unequal(tuningSettings, config, other)
  if (sharesBackups(config, other)) yield* unequal(backupSettings, config, other)
  for (const rules of rulesOf(config)) yield* rules.ofPair(config, other)
  const machine = machineOf(config)
  if (machine !== undefined && !isLoopback(machine) && machine === machineOf(other))
    yield [
      'links.host',
      `${config.node} and ${other.node} are both on ${machine}, so they fail together`,
      'give each node its own machine',
    ]
  if (isLoopback(config.links.host) !== isLoopback(other.links.host))
    yield [
      'links.host',
      `only one of ${config.node} and ${other.node} is on loopback, from which other machines cannot be reached`,
      'use 0.0.0.0',
    ]
}

function sharesBackups({ backup }: NodeConfig, { backup: other }: NodeConfig): boolean {
  const place = backup.directory ?? backup.s3?.url
  return place !== undefined && place === (other.directory ?? other.s3?.url)
}

const backupSettings = ({ backup }: NodeConfig): Setting[] => [
  ['backup.keep', `${backup.keep}`],
  ['backup.recipients', `[${backup.recipients.toSorted().join(', ')}]`],
]

function* ownWarnings(config: NodeConfig): Iterable<Remark> {
  const { client, tls, unsafe } = config
  for (const rules of rulesOf(config)) yield* rules.ofNode(config)
  if (tls === undefined && !isLoopback(client.host))
    yield [
      'client.host',
      'other machines can connect without TLS, so credentials travel in plain text',
      'add a section tls',
    ]
  if (unsafe.noSync)
    yield ['unsafe.noSync', 'a power failure can lose acknowledged writes', 'turn it off']
}

function* layoutWarnings(config: NodeConfig, planned: PlannedCluster): Iterable<Remark> {
  const count = planned.voters.length
  if (count % 2 === 0)
    yield [
      'cluster.nodes',
      `${count} voters survive no more failures than ${count - 1}`,
      'use an odd number, and add further nodes as stores or learners',
    ]
  for (const rules of rulesOf(config)) yield* rules.ofCluster(config, planned)
}

const rulesOf = ({ format }: NodeConfig) => format.services.flatMap(({ check }) => check ?? [])
