/** The flags that `plasma recover` and `plasma restore` share. */

import { type Command, InvalidArgumentError } from 'commander'
import type { ForceOptions } from '../../node/new-cluster/force.ts'
import { collect, DEFAULT_BUMP_REVISION, MAX_BUMP_REVISION } from '../flags.ts'

/** The oracle's window of 3 s, and some clock skew. */
const DEFAULT_BUMP_SECONDS = 10
const MAX_BUMP_SECONDS = 86_400

export interface NewClusterFlags {
  readonly set?: readonly string[]
  readonly json?: boolean
  readonly reason?: string
  readonly bumpRevision: number
  readonly bumpSeconds: number
}

export function withNewClusterFlags(command: Command): Command {
  return command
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
  return { reason, bumpRevision, bumpMs: bumpSeconds * 1000 }
}

const upTo =
  (max: number) =>
  (text: string): number => {
    if (/^[1-9]\d*$/.test(text) && Number(text) <= max) return Number(text)
    throw new InvalidArgumentError(`Expected an integer from 1 to ${max}.`)
  }
