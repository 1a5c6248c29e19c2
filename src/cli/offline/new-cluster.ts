/**
 * What `plasma recover` and `plasma restore` share. Both create a new cluster that lacks the latest
 * writes of an old one, so both have the same flags, and leave the operator the same steps.
 */

import { type Command, InvalidArgumentError } from 'commander'
import type { NodeConfig } from '../../node/config/format.ts'
import type { ForceOptions } from '../../node/new-cluster/force.ts'
import type { OfflineService } from '../../node/offline/service.ts'
import { collect, DEFAULT_BUMP_REVISION, MAX_BUMP_REVISION } from '../flags.ts'

/** The oracle's window of 3 s, and some clock skew. */
const DEFAULT_BUMP_SECONDS = 10
const MAX_BUMP_SECONDS = 86_400

export interface NewClusterFlags {
  readonly set?: readonly string[]
  readonly json?: boolean
  readonly dryRun?: boolean
  readonly reason?: string
  readonly bumpRevision: number
  readonly bumpSeconds: number
}

export function withNewClusterFlags(
  command: Command,
  services: readonly OfflineService[],
): Command {
  for (const option of services.flatMap(({ newClusterFlags = [] }) => newClusterFlags))
    command.option(...option)
  return command
    .option('--dry-run', 'show what the new cluster would begin with, but change no data')
    .option('--reason <text>', 'recorded in the audit log')
    .option(
      '--bump-revision <count>',
      'how far to raise revisions; must exceed the number of writes that may have been lost',
      upTo(MAX_BUMP_REVISION),
      DEFAULT_BUMP_REVISION,
    )
    .option(
      '--bump-seconds <seconds>',
      "how far to advance timestamps; must exceed how far the old cluster's time may have been ahead of this machine's clock",
      upTo(MAX_BUMP_SECONDS),
      DEFAULT_BUMP_SECONDS,
    )
    .option('--json', 'print JSON instead of tables (default in a pipe)')
    .option('--set <key=value>', 'override a config key (repeatable)', collect)
}

export function newClusterOptions(flags: NewClusterFlags): ForceOptions {
  const { reason = '', bumpRevision, bumpSeconds } = flags
  return { reason, bumpRevision, bumpMs: bumpSeconds * 1000, flags: { ...flags } }
}

export const DRY_RUN_MESSAGE = 'Nothing was changed (--dry-run).'

/** Returns all that the operator must do next. `ownSteps` start the new cluster. */
export function nextSteps(configs: readonly NodeConfig[], ownSteps: readonly string[]): string[] {
  const takesBackups = configs.some(({ backup }) => backup.directory ?? backup.s3)
  return [
    'Make sure that no node of the old cluster runs, or can start again.',
    ...ownSteps,
    'Repeat the latest revocations and changes of permissions, which the new cluster may lack.',
    'Wait for the longest TTL of a lease before you rely on locks.',
    ...(takesBackups ? [] : ['Schedule backups, because this config has none.']),
  ]
}

export const formatSteps = (steps: readonly string[]): string =>
  `Next:\n${steps.map((step, i) => `  ${i + 1}. ${step}`).join('\n')}`

const upTo =
  (max: number) =>
  (text: string): number => {
    if (/^[1-9]\d*$/.test(text) && Number(text) <= max) return Number(text)
    throw new InvalidArgumentError(`Expected an integer from 1 to ${max}.`)
  }
