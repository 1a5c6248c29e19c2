/** `plasma iam recover`: restores access to a cluster that has no administrator left. */

import type { Command } from 'commander'
import { loadConfig } from '../../config/load.ts'
import { askForRecovery } from '../../node/recovery.ts'
import { collect } from '../collect.ts'

export function addRecoverCommand(iam: Command): void {
  iam
    .command('recover')
    .description(
      'Restore administrator access through a stopped node, and print a temporary API key',
    )
    .requiredOption(
      '-c, --config <file>',
      "the stopped node's config file, with the cluster secret",
    )
    .requiredOption('--reason <text>', 'reason to record in the audit log')
    .option('--set <key=value>', 'override a config key (repeatable)', collect)
    .action(({ config: file, reason, set = [] }) => {
      const config = loadConfig({ file, environment: process.env, sets: set })
      console.log(askForRecovery(config, reason))
      console.error('start the node; the key is then valid for one hour')
    })
}
