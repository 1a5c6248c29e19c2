/**
 * Checks the valid configs of one cluster against each other. An error would keep a node from starting or from linking.
 * A warning means that the cluster would run, but survive less than it seems to, or behave differently under each leader.
 */

import { isWildcard } from '../../base/ip.ts'
import { parseLabel } from '../../core/membership/failure-domains.ts'
import { differingSettings, type Setting, sortedMembers } from '../../core/membership/identity.ts'
import type { Tolerance } from '../../core/membership/tolerance.ts'
import { hostPort, isLoopback, parseAdvertised } from '../config/addresses.ts'
import type { ConfigProblem } from '../config/problem.ts'
import type { NodeConfig } from '../config/schema.ts'
import { type PlannedCluster, plannedCluster } from './planned-tolerance.ts'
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

type Finding = readonly [key: string, message: string, fix: string]
type PairRule = (config: NodeConfig, earlier: NodeConfig) => Iterable<Finding>

export function checkTogether(nodes: readonly CheckedConfig[]): ClusterCheck {
  const [first, ...others] = nodes
  const errors = [...checkPairs(nodes, disagreements), ...checkPairs(nodes, collisions)]
  const warnings = [
    ...checkPairs(nodes, differences),
    ...nodes.flatMap((node) => located(node, ownWarnings(node.config))),
  ]
  const isLoneJoiner = others.length === 0 && first?.config.cluster.nodes.length === 0
  if (first === undefined || errors.length > 0 || isLoneJoiner) return { errors, warnings }
  const planned = plannedCluster([first.config, ...others.map(({ config }) => config)])
  warnings.push(...located(first, layoutWarnings(first.config, planned)))
  return { errors, warnings, tolerance: planned.tolerance }
}

const located = ({ locate }: CheckedConfig, findings: Iterable<Finding>): ConfigProblem[] =>
  Array.from(findings, ([path, message, fix]) => ({ location: locate(path), path, message, fix }))

/** Compares each config with the earlier ones, except those that have been reported for the same key. */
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
): Iterable<Finding> {
  for (const { key, ours, theirs } of differingSettings(settingsOf(config), settingsOf(other)))
    yield [key, `is ${ours}, but ${theirs} for ${other.node}`, 'give all nodes the same value']
}

function identitySettings(config: NodeConfig): Setting[] {
  const { name, nodes } = config.cluster
  const members: Setting[] =
    nodes.length > 0 ? [['cluster.nodes', `[${sortedMembers(nodes).join(', ')}]`]] : []
  return [['cluster.name', name], ...members, ...clusterSettings(config)]
}

function* disagreements(config: NodeConfig, other: NodeConfig): Iterable<Finding> {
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

function* collisions(config: NodeConfig, other: NodeConfig): Iterable<Finding> {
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

const labelNames = ({ flare }: NodeConfig): string[] =>
  flare.labels.map((label) => parseLabel(label).name)

function* differences(config: NodeConfig, other: NodeConfig): Iterable<Finding> {
  yield* unequal(tuningSettings, config, other)
  const [ours, theirs] = [labelNames(config).join(', '), labelNames(other).join(', ')]
  if (ours !== theirs)
    yield [
      'flare.labels',
      `has the names [${ours}], but [${theirs}] for ${other.node}, so their failure domains cannot be compared`,
      'give all nodes the same names in the same order',
    ]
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

function* ownWarnings(config: NodeConfig): Iterable<Finding> {
  const { client, tls, unsafe } = config
  const names = labelNames(config)
  const misplaced = names
    .slice(0, Math.max(0, names.indexOf('zone')))
    .find((name) => ['rack', 'host'].includes(name))
  if (misplaced !== undefined)
    yield [
      'flare.labels',
      `lists ${misplaced} before zone, so replicas are not spread over the zones`,
      'list the largest failure domain first',
    ]
  if (tls === undefined && !isLoopback(client.host))
    yield [
      'client.host',
      'other machines can connect without TLS, so credentials travel in plain text',
      'add a section tls',
    ]
  if (unsafe.noSync)
    yield ['unsafe.noSync', 'a power failure can lose acknowledged writes', 'turn it off']
}

function* layoutWarnings(
  { cluster, flare }: NodeConfig,
  { voters, zones, tolerance }: PlannedCluster,
): Iterable<Finding> {
  const { spareNodes, criticalZones = [] } = tolerance
  const count = voters.length
  if (count % 2 === 0)
    yield [
      'cluster.nodes',
      `${count} voters survive no more failures than ${count - 1}`,
      'use an odd number, and add further nodes as stores or learners',
    ]
  const expected = Math.floor((count - 1) / 2)
  if (spareNodes < expected)
    yield [
      'flare.replicas',
      `${count} voters survive the loss of ${expected}, but FlareDB, actors and workflows only of ${spareNodes}`,
      `set it to ${expected <= 2 ? 'auto' : 2 * expected + 1}`,
    ]
  else if (flare.replicas !== 'auto' && flare.replicas % 2 === 0)
    yield [
      'flare.replicas',
      `${flare.replicas} replicas survive no more failures than ${flare.replicas - 1}`,
      'use an odd number',
    ]
  const names = new Set(zones.values())
  if (names.size > 1 && criticalZones.length > 0)
    yield [
      'flare.labels',
      `the cluster does not survive the loss of zone ${criticalZones.join(' or ')}`,
      'use at least three zones, each with fewer than half of the voters',
    ]
  if (
    cluster.leaderZone !== undefined &&
    !names.has(cluster.leaderZone) &&
    (names.size > 0 || flare.labels.length === 0)
  )
    yield [
      'cluster.leaderZone',
      `no node is in zone ${cluster.leaderZone}`,
      'name a zone from flare.labels',
    ]
}
