/**
 * `plasma ok-to-stop`: tells a script whether every Raft group keeps its majority without some
 * nodes, like Ceph's command of that name.
 */

import { setTimeout as sleep } from 'node:timers/promises'
import { type Command, InvalidArgumentError } from 'commander'
import { describeQuorum, shortOfSpares, stoppedBy } from '../../core/membership/tolerance.ts'
import { withCredentialFlags } from '../auth/credentials.ts'
import { secondsOption, withTokenFlag } from '../flags.ts'
import { EXIT, printNotice } from '../output.ts'
import type { StatusTarget } from './client.ts'
import { fetchTolerance, type TargetFlags, targetsAt } from './targets.ts'

interface Flags extends TargetFlags {
  readonly at: string
  readonly wait?: boolean
  readonly spare: number
  /** In milliseconds. */
  readonly timeout: number
  readonly json?: boolean
}

interface Verdict {
  readonly exitCode: number
  readonly reason: string
  /** Waiting cannot change it. */
  readonly isFinal?: boolean
}

const POLL_INTERVAL_MS = 1000

export function defineCommand(command: Command): void {
  withCredentialFlags(withTokenFlag(command))
    .argument('<nodes...>', 'names of the nodes that would be down at the same time')
    .option(
      '--at <target>',
      'whom to ask: a config directory, a config file, or an HTTP address',
      '.',
    )
    .option(
      '--spare <nodes>',
      'how many more nodes the cluster must then be able to lose',
      parseSpare,
      0,
    )
    .option('--wait', 'wait until the nodes may be stopped')
    .addOption(secondsOption('--timeout', 'how long to wait', 600))
    .option('--json', 'print JSON, which is the default for a pipe')
    .action(run)
}

function parseSpare(text: string): number {
  if (/^\d$/.test(text)) return Number(text)
  throw new InvalidArgumentError('Give a number from 0 to 9, such as 1.')
}

async function run(nodes: readonly string[], flags: Flags): Promise<void> {
  const targets = await targetsAt(flags.at, flags)
  const { exitCode, reason } = await waitForVerdict(
    () => judge(targets, nodes, flags.spare),
    flags.wait ? flags.timeout : 0,
  )
  const isJson = flags.json || !process.stdout.isTTY
  console.log(isJson ? JSON.stringify({ ok: exitCode === EXIT.ok, nodes, reason }) : reason)
  process.exitCode = exitCode
}

async function waitForVerdict(ask: () => Promise<Verdict>, timeoutMs: number): Promise<Verdict> {
  const deadlineMs = performance.now() + timeoutMs
  for (let shown = ''; ; await sleep(POLL_INTERVAL_MS)) {
    const verdict = await ask()
    if (verdict.isFinal || performance.now() >= deadlineMs) return verdict
    if (verdict.reason !== shown) printNotice(`waiting: ${verdict.reason}`)
    shown = verdict.reason
  }
}

async function judge(
  targets: readonly StatusTarget[],
  nodes: readonly string[],
  spare: number,
): Promise<Verdict> {
  const { report, failure = 'name a running node with --at' } = await fetchTolerance(targets)
  if (report === undefined)
    return { exitCode: EXIT.unavailable, reason: `no node has answered; ${failure}` }
  // A misspelled name would always be safe to stop.
  const unknown = nodes.find((node) => !report.nodes.includes(node))
  if (unknown !== undefined && report.nodes.length > 0)
    return {
      exitCode: EXIT.notFound,
      isFinal: true,
      reason: `${unknown} is not a member; the members are ${report.nodes.join(', ')}`,
    }
  const names = new Intl.ListFormat('en').format(nodes)
  const [stopped] = stoppedBy(report.quorums, nodes)
  if (stopped !== undefined)
    return refusal(
      `${names} may not be stopped, because no majority would remain. At the moment, ${describeQuorum(stopped)}`,
    )
  const [short] = shortOfSpares(report.quorums, nodes, spare)
  if (short === undefined)
    return { exitCode: EXIT.ok, isFinal: true, reason: `${names} may be stopped` }
  const reason = `${names} may not be stopped, because the cluster could then not lose ${spare} more`
  const isAtItsBest =
    short.healthy.length === short.voters &&
    !short.isChanging &&
    !short.indirectLinks &&
    !short.system &&
    !short.withoutCode
  if (!isAtItsBest) return refusal(`${reason}. At the moment, ${describeQuorum(short)}`)
  return {
    ...refusal(
      `${reason}. ${upperFirst(short.name)} has only ${short.voters} voters, so waiting does not help; lower --spare`,
    ),
    isFinal: true,
  }
}

const refusal = (reason: string): Verdict => ({ exitCode: EXIT.refused, reason })
const upperFirst = (text: string): string => text.replace(/^./, (first) => first.toUpperCase())
