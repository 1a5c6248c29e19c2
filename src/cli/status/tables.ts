/** Formats status reports as tables. */

import colors from 'picocolors'
import { type Finding, mergeAcrossNodes } from '../../core/health/findings.ts'
import { findingsInReports } from '../../node/telemetry/report-findings.ts'
import type { GroupReport, ShardReport, StatusReport } from '../../node/telemetry/status-report.ts'
import { describePath, formatRtt } from '../../node/telemetry/status-report.ts'
import { type Column, formatTable } from '../output.ts'
import type { StatusResult } from './client.ts'

export interface NodeStatus extends StatusResult {
  readonly name: string
  /** Set if the node has answered, but not with its report. */
  readonly isRunning?: true
  /** Set if the node has no HTTP port. `pid` is its process, if that runs on this machine. */
  readonly portless?: { readonly pid: number | undefined }
}

/** A one-line summary of Chainfire: leader, revision and write rate. */
export function chainfireLine(statuses: readonly NodeStatus[], putsPerSecond: number): string {
  const groups = statuses.flatMap(({ name, report }) => {
    const group = report && chainfireOf(report)
    return group === undefined ? [] : [{ name, ...group }]
  })
  // The leader may be a node on another machine, which is known only from its followers.
  const isElsewhere = (node: string | undefined) =>
    node !== undefined && statuses.every(({ name }) => name !== node)
  const leader = groups
    .filter(({ role, leader }) => role === 'leader' || isElsewhere(leader))
    .map(({ name, leader = name, term }) => ({ name: leader, term }))
    .sort((a, b) => b.term - a.term)
    .at(0)
  const revision = Math.max(0, ...groups.map((group) => group.revision))
  const parts = [
    leader === undefined
      ? colors.yellow('no leader')
      : `leader ${colors.green(leader.name)}, term ${leader.term}`,
    `revision ${revision}`,
    `${putsPerSecond.toFixed(0)} puts/s`,
  ]
  return ` ${colors.bold('chainfire')}  ${parts.join(colors.dim('  ·  '))}`
}

const NODE_COLUMNS: readonly Column[] = [
  'node',
  'role',
  ['term', 'right'],
  ['committed', 'right'],
  ['applied', 'right'],
  ['revision', 'right'],
  'links',
  ['memory', 'right'],
  'client',
  'http',
]

export function nodesTable(statuses: readonly NodeStatus[]): string {
  const hasUsersPort = statuses.some(({ report }) => report?.users !== undefined)
  const columns = hasUsersPort ? [...NODE_COLUMNS, 'users'] : NODE_COLUMNS
  const rows = statuses.map(({ name, report, isRunning, portless }) => {
    if (isRunning) return [name, colors.yellow('running')]
    if (portless !== undefined) {
      const isLinked = statuses.some((other) =>
        other.report?.links.some((link) => link.name === name && link.connected),
      )
      return [name, isLinked || portless.pid !== undefined ? 'running' : colors.yellow('unknown')]
    }
    // A node of runtime actors has no Chainfire.
    const group = report && (chainfireOf(report) ?? groupNamed(report, 'system'))
    const member = report?.members.find((each) => each.name === name && each.state !== 'added')
    if (report === undefined || (group === undefined && member?.role !== 'store')) {
      return [name, colors.red('down')]
    }
    return [
      name,
      (group === undefined ? 'store' : roleText(group)) + changeText(member?.state),
      group?.term,
      group?.commitIndex,
      group?.appliedIndex,
      group?.revision,
      linksText(report),
      `${(report.memoryBytes / 2 ** 20).toFixed(0)} MB`,
      report.client,
      report.http,
      ...(hasUsersPort ? [report.users] : []),
    ]
  })
  const failures = statuses
    .filter(({ failure }) => failure !== undefined)
    .map(({ name, failure }) => colors.red(` ${name}: ${failure}`))
  return [formatTable(columns, rows), ...failures].join('\n')
}

const MARKS = { ok: colors.green('✓'), warning: colors.yellow('!'), error: colors.red('✗') }

/**
 * Formats findings with their remedies. Their texts come from other machines, so control characters
 * must not reach the terminal.
 */
export function findingLines(findings: readonly Shown[]): string[] {
  const printable = (text: string): string => text.replace(/\p{Cc}/gu, '?')
  const width = Math.max(0, ...findings.map(({ subject }) => subject.length))
  return findings.flatMap(({ severity, subject, text, fix }) => [
    ` ${MARKS[severity]} ${printable(subject).padEnd(width)}  ${printable(text)}`,
    ...(fix ? [`   ${' '.repeat(width)}  ${colors.cyan(`→ ${printable(fix)}`)}`] : []),
  ])
}

type Shown = Pick<Finding, 'severity' | 'subject' | 'text'> & { readonly fix?: string }

/** Returns what these nodes have found, together with the findings of a survey. */
export const findingsOf = (statuses: readonly StatusResult[], surveyed: readonly Finding[] = []) =>
  mergeAcrossNodes([
    ...surveyed,
    ...statuses.flatMap(({ report }) =>
      report
        ? (report.findings ?? [...findingsInReports(report.node, report.shards, report.noSync)])
        : [],
    ),
  ])

const LINK_COLUMNS: readonly Column[] = ['node', 'peer', 'link', ['rtt', 'right'], 'address']

/** Empty if no node has a peer. */
export function linksTable(statuses: readonly NodeStatus[]): string {
  const links = statuses.flatMap(({ name, report }) =>
    sortedLinks(report).map((link) => ({ node: name, ...link })),
  )
  if (links.length === 0) return ''
  const rows = links.map((link) => {
    const state = link.connected
      ? [describePath(link), link.rttMs === undefined ? '' : formatRtt(link.rttMs)]
      : [colors.red('down'), '']
    return [link.node, link.name, ...state, link.address]
  })
  const isBroken = links.some(({ connected }) => !connected)
  return (
    formatTable(LINK_COLUMNS, rows) +
    (isBroken ? '\n plasma doctor explains why a link is down' : '')
  )
}

const SHARD_COLUMNS: readonly Column[] = [
  'node',
  ['shard', 'right'],
  ['turns', 'right'],
  ['batches', 'right'],
  ['actors', 'right'],
  ['clients', 'right'],
  ['regions', 'right'],
  ['regions led', 'right'],
  'groups (* = leader)',
]

export function shardsTable(statuses: readonly NodeStatus[]): string {
  const rows = statuses.flatMap(({ name, report }) =>
    (report?.shards ?? []).map((shard) => [
      name,
      shardText(shard),
      shard.turns,
      shard.batches,
      actorsText(shard),
      shard.connections,
      shard.regions.peers,
      shard.regions.leaders,
      shard.groups.map(groupText).join(' '),
    ]),
  )
  return formatTable(SHARD_COLUMNS, rows)
}

export const chainfireOf = (report: StatusReport): GroupReport | undefined =>
  groupNamed(report, 'chainfire')

const groupNamed = ({ shards }: StatusReport, name: string): GroupReport | undefined =>
  shards.flatMap(({ groups }) => groups).find(({ group }) => group === name)

function roleText({ role, quiescent }: GroupReport): string {
  const text = quiescent ? `${role}, quiescent` : role
  if (role === 'leader') return colors.green(text)
  return role === 'follower' || role === 'learner' ? text : colors.yellow(text)
}

const changeText = (state: string | undefined): string =>
  state === 'joining' || state === 'leaving' ? colors.yellow(`, ${state}`) : ''

const sortedLinks = (report: StatusReport | undefined): StatusReport['links'] =>
  report?.links.toSorted((a, b) => (a.name < b.name ? -1 : 1)) ?? []

function linksText(report: StatusReport): string {
  const sorted = sortedLinks(report)
  return sorted.map(({ name, connected }) => (connected ? name : colors.red(`${name}✗`))).join(' ')
}

function shardText({ shard, isUserThread, isListenerThread }: ShardReport): string | number {
  if (isListenerThread) return `${shard} (users' port)`
  return isUserThread ? `${shard} (user)` : shard
}

function actorsText({ actors, fallen }: ShardReport): string {
  return fallen.length === 0
    ? String(actors)
    : colors.red(`${actors}, failed: ${fallen.join('; ')}`)
}

function groupText({ group, role }: GroupReport): string {
  return role === 'leader' ? colors.green(`${group}*`) : group
}
