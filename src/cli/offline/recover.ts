/**
 * `plasma recover`: creates a new cluster after the loss of a majority. See
 * docs/guides/recovery.md.
 */

import type { Command } from 'commander'
import colors from 'picocolors'
import { loadConfig } from '../../node/config/load.ts'
import type { Assessment } from '../../node/new-cluster/force.ts'
import { forceNewCluster } from '../../node/new-cluster/force.ts'
import { loadConfigFormat, loadParts, type ServiceList, servicesOf } from '../../node/service.ts'
import { type Output, outputOf } from '../output.ts'
import { confirm } from '../prompt.ts'
import {
  DRY_RUN_MESSAGE,
  formatSteps,
  type NewClusterFlags,
  newClusterOptions,
  nextSteps,
  withNewClusterFlags,
} from './new-cluster.ts'

interface Flags extends NewClusterFlags {
  readonly config: string
  readonly yes?: boolean
}

export async function defineCommand(command: Command, services: ServiceList): Promise<void> {
  command
    .requiredOption('--force-new-cluster', 'make this node the only voter of a new cluster')
    .requiredOption('-c, --config <file>', "the stopped node's config file")
    .option('--yes', 'do not ask for confirmation')
  withNewClusterFlags(command, await loadParts(services, 'offline')).action((flags: Flags) =>
    recover(services, flags),
  )
}

async function recover(services: ServiceList, flags: Flags): Promise<void> {
  const { config: file, set = [], bumpRevision } = flags
  const config = loadConfig({
    format: await loadConfigFormat(services),
    file,
    environment: process.env,
    sets: set,
  })
  const out = outputOf(flags)
  const options = newClusterOptions(flags)
  out.print('Reading the data directory, and checking whether the other nodes answer...\n')
  const clusterId = await forceNewCluster(
    config,
    await loadParts(servicesOf(services, config), 'offline'),
    options,
    async (assessment) => {
      const warnings = warningsOf(assessment, bumpRevision)
      if (out.json) out.line({ ...objectOf(assessment), warnings })
      else printAssessment(out, assessment, warnings)
      if (flags.dryRun) return false
      if (!flags.yes) await confirm(`Make ${config.node} the only node of a new cluster?`)
      return true
    },
  )
  if (clusterId === undefined) return out.print(DRY_RUN_MESSAGE)
  const steps = nextSteps(
    [config],
    [
      `Remove the other nodes from cluster.nodes and links.bootstrap in ${file}, and start it.`,
      ...(config.format.schemaAt(['flare']) ? ['Check FlareDB with plasma flare fsck --all.'] : []),
      'Add voters with plasma invite. Each needs an empty data directory, and the label of its zone.',
    ],
  )
  out.result(
    { clusterId, steps },
    `\n${config.node} is now the only voter of cluster ${clusterId}. ${formatSteps(steps)}`,
  )
}

function warningsOf(assessment: Assessment, bumpRevision: number): string[] {
  const { node, abandoned, running, elsewhere, services } = assessment
  return [
    assessment.isRemoved &&
      `A member reported that ${node} was removed. It has no later writes, and the cluster may still be running without it.`,
    assessment.isCorrupt &&
      `${node} has the CORRUPT alarm, so its Chainfire data may be wrong. Prefer another survivor or a backup. The new cluster refuses Chainfire's requests until you disarm the alarm.`,
    `Writes that did not reach ${node} are lost, even if they were acknowledged. That includes IAM changes, such as revocations.`,
    `Revisions rise by ${bumpRevision}, and all earlier ones are compacted.`,
    abandoned.length > 0 &&
      `The data directories of ${abandoned.join(', ')} can never join the new cluster.`,
    ...services.flatMap((plan) => plan.warnings),
    running.length > 0 &&
      `Still running: ${running.join(', ')}. Stop them first, and use --dry-run there to see whether they have newer data.`,
    elsewhere.length > 0 &&
      `Already in another cluster: ${elsewhere.join(', ')}. If that is the recovered one, join it instead.`,
  ].filter((warning) => warning !== false)
}

const GROUP_COLUMNS = [
  'group',
  ['term', 'right'],
  ['last index', 'right'],
  ['unconfirmed', 'right'],
  ['revision', 'right'],
  ['keys', 'right'],
  ['leases', 'right'],
] as const

function printAssessment(out: Output, assessment: Assessment, warnings: readonly string[]): void {
  const { node, oldClusterId, groups, services } = assessment
  out.print(`${node} holds the following data of cluster ${oldClusterId}:\n`)
  out.table(
    GROUP_COLUMNS,
    groups.map((facts) => {
      const { group, term, lastIndex, unconfirmed, revision, keys, leases } = facts
      return [group, term, lastIndex, unconfirmed, revision, keys, leases]
    }),
  )
  for (const plan of services) plan.print?.(out)
  out.print(`\n${warnings.map((warning) => `${colors.yellow('!')} ${warning}`).join('\n')}\n`)
}

const objectOf = ({ services, ...assessment }: Assessment): object =>
  Object.assign(assessment, ...services.map(({ fields }) => fields))
