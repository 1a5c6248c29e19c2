/**
 * `plasma config check` and `plasma config schema`. Neither starts a node, opens a port or touches
 * a data directory.
 */

import { relative, sep } from 'node:path'
import type { Command } from 'commander'
import colors from 'picocolors'
import { type CheckedConfig, checkTogether } from '../node/cluster/config-check.ts'
import { advertisedHosts, problemsOfTls } from '../node/config/certificate-problems.ts'
import { nodeConfigFiles } from '../node/config/files.ts'
import type { ConfigFormat } from '../node/config/format.ts'
import { loadParsedConfig } from '../node/config/load.ts'
import { ConfigError, type ConfigProblem, formatProblem } from '../node/config/problem.ts'
import { loadConfigFormat, type ServiceList } from '../node/service.ts'
import { collect } from './flags.ts'

interface CheckFlags {
  readonly set?: readonly string[]
  readonly certificates: boolean
  readonly strict?: boolean
  readonly json?: boolean
}

export async function defineCommand(config: Command, services: ServiceList): Promise<void> {
  const format = await loadConfigFormat(services)
  config
    .command('check')
    .description('Validate a config file, or the configs of a cluster against each other')
    .argument('[target]', 'config directory or config file', '.')
    .option('--set <key=value>', 'override a config key (repeatable)', collect)
    .option('--no-certificates', 'do not read the TLS files, for a machine that lacks them')
    .option('--strict', 'fail on warnings too')
    .option('--json', 'print JSON, which is the default for a pipe')
    .action((target: string, flags: CheckFlags) => check(format, target, flags))
  config
    .command('schema')
    .description('Print the JSON Schema of the config file')
    .action(() => console.log(JSON.stringify(format.jsonSchema, null, 2)))
}

function check(format: ConfigFormat, target: string, flags: CheckFlags): void {
  const files = nodeConfigFiles(target)
  const { nodes, invalid } = loadAll(format, files, flags)
  // A single file in the directory itself may be all that one machine has, unlike a single folder.
  const areAll = files.length > 1 || files.some((file) => relative(target, file).includes(sep))
  // A file that cannot be read would only cause misleading findings about the others.
  const together = checkTogether(invalid.length > 0 ? [] : nodes, areAll)
  const errors = [...invalid, ...together.errors]
  const warnings = [
    ...together.warnings,
    ...(flags.certificates ? nodes.flatMap(certificateWarnings) : []),
  ]
  const { tolerance } = together
  const ok = errors.length === 0 && !(flags.strict && warnings.length > 0)
  process.exitCode = ok ? 0 : 1
  if (flags.json || !process.stdout.isTTY) {
    console.log(JSON.stringify({ ok, files, errors, warnings, tolerance }, null, 2))
    return
  }
  for (const each of errors) console.log(`${colors.red('error:')} ${formatProblem(each)}`)
  for (const each of warnings) console.log(`${colors.yellow('warning:')} ${formatProblem(each)}`)
  if (tolerance !== undefined)
    console.log(
      `Assuming that the cluster has only the nodes in these files, and that all are running:\n${tolerance.text}`,
    )
  console.log(`files: ${files.length}, errors: ${errors.length}, warnings: ${warnings.length}`)
}

function loadAll(
  format: ConfigFormat,
  files: readonly string[],
  { set: sets = [], certificates }: CheckFlags,
) {
  const nodes: CheckedConfig[] = []
  const invalid: ConfigProblem[] = []
  for (const file of files) {
    try {
      const { config, merged } = loadParsedConfig({
        format,
        file,
        environment: process.env,
        sets,
        skipsTlsFiles: !certificates,
      })
      nodes.push({ config, locate: (key) => merged.locate(key.split('.')) })
    } catch (error) {
      if (!(error instanceof ConfigError)) throw error
      invalid.push(...error.problems)
    }
  }
  return { nodes, invalid }
}

function certificateWarnings({ config, locate }: CheckedConfig): ConfigProblem[] {
  if (config.tls === undefined) return []
  // The addresses of this machine say nothing about those of the node's.
  const hosts = advertisedHosts(config, () => [])
  return problemsOfTls(config.tls, hosts).map(({ message, detail, fix }) => ({
    location: locate('tls.cert'),
    path: 'tls.cert',
    message: `the ${message}: ${detail}`,
    fix,
  }))
}
