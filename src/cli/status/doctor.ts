/** `plasma doctor`: explains why a node does not start or cannot reach a peer, and what to do. */

import colors from 'picocolors'
import { collectFacts } from '../../node/doctor/collect.ts'
import { diagnose } from '../../node/doctor/diagnosis.ts'
import type { Finding } from '../../node/doctor/facts.ts'
import { type CredentialFlags, credentialsOf } from '../auth/credentials.ts'
import { type ConfiguredNode, loadNodeConfigs } from '../node-configs.ts'
import { printNotice } from '../output.ts'
import { fetchStatus, targetOf } from './client.ts'

export interface DoctorOptions extends CredentialFlags {
  readonly set?: readonly string[]
  readonly json?: boolean
}

interface Report {
  readonly node: string
  readonly file: string
  readonly findings: readonly Finding[]
}

const MARKS = { ok: colors.green('✓'), warning: colors.yellow('!'), error: colors.red('✗') }

/** Returns the exit code: 1 if any finding is an error. */
export async function runDoctor(location: string, options: DoctorOptions): Promise<number> {
  const nodes = loadNodeConfigs(location, options.set ?? [])
  const json = options.json === true || !process.stdout.isTTY
  if (!json) printNotice('probing the peers; one that does not answer takes a few seconds')
  const reports = await Promise.all(nodes.map((node) => examine(node, options)))
  console.log(json ? JSON.stringify(reports, null, 2) : reports.map(formatReport).join('\n\n'))
  const findings = reports.flatMap((report) => report.findings)
  return findings.some(({ severity }) => severity === 'error') ? 1 : 0
}

async function examine({ file, config }: ConfiguredNode, flags: CredentialFlags): Promise<Report> {
  const status = await fetchStatus(targetOf(config, credentialsOf(flags)))
  return { node: config.node, file, findings: diagnose(await collectFacts(config, status)) }
}

/** Names and reasons come from other machines, so control characters must not reach the terminal. */
const printable = (text: string): string => text.replace(/\p{Cc}/gu, '?')

function formatReport({ node, file, findings }: Report): string {
  const width = Math.max(...findings.map(({ subject }) => subject.length))
  const lines = findings.flatMap(({ severity, subject, text, fix }) => [
    ` ${MARKS[severity]} ${printable(subject).padEnd(width)}  ${printable(text)}`,
    ...(fix === undefined
      ? []
      : [`   ${' '.repeat(width)}  ${colors.cyan(`→ ${printable(fix)}`)}`]),
  ])
  return [`${colors.bold(node)} ${colors.dim(file)}`, ...lines].join('\n')
}
