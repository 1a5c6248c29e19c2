/** Arranges the commands in `plasma --help` by the task that they belong to. */

import type { Command } from 'commander'

const OTHER = 'Other commands:'

/** The headings, in the order in which the help shows them. */
const GROUPS: Readonly<Record<string, readonly string[]>> = {
  'Create and run a cluster:': ['init', 'config', 'cert', 'node', 'up'],
  'Add and remove nodes:': ['invite', 'join', 'member'],
  'Check and upgrade a cluster:': ['status', 'doctor', 'ok-to-stop', 'smoke', 'upgrade'],
  'Back up and recover:': ['backup', 'restore', 'recover', 'skip-entry'],
  'Simulate and measure:': ['sim', 'bench'],
  'Develop your actors and workflows:': ['new', 'dev', 'deploy'],
  'Operate your actors and workflows:': ['actor', 'workflow', 'bulk', 'effect', 'queue'],
  'Use the services and applications:': ['flare', 'iam', 'import', 'vm', 'k8s'],
  [OTHER]: ['completion', 'help'],
}

/** Call this after adding all commands, so that the help of their subcommands does not inherit the settings. */
export function groupCommands(program: Command): void {
  const order = Object.values(GROUPS).flat()
  for (const [heading, names] of Object.entries(GROUPS)) {
    for (const command of program.commands) {
      if (names.includes(command.name())) command.helpGroup(heading)
    }
  }
  program.commandsGroup(OTHER).helpCommand(true)
  program.configureHelp({
    // Commander would show the groups in the order in which their commands were added.
    groupItems(_, visible, groupOf) {
      const sorted = visible.toSorted((a, b) => order.indexOf(a.name()) - order.indexOf(b.name()))
      return Map.groupBy(sorted, groupOf)
    },
    // Each command's own help shows its arguments, which leaves more room for the descriptions here.
    subcommandTerm: (command) => command.name(),
  })
  program.addHelpText(
    'after',
    '\nRun "plasma COMMAND --help" for the arguments and options of a command.',
  )
}
