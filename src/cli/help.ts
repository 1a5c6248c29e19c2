/** Arranges the commands in `plasma --help` by the task that they belong to. */

import type { Command } from 'commander'
import type { ServiceCommand } from '../node/service.ts'

const SERVICES = 'Use the services and applications:'
const OTHER = 'Other commands:'

/** The first headings, in the order in which the help shows them. */
const GROUPS: Readonly<Record<string, readonly string[]>> = {
  'Create and run a cluster:': ['new', 'init', 'config', 'cert', 'node', 'up'],
  'Add and remove nodes:': ['invite', 'join', 'member'],
  'Check and upgrade a cluster:': [
    'status',
    'ready',
    'doctor',
    'bug-report',
    'ok-to-stop',
    'smoke',
    'upgrade',
  ],
  'Back up and recover:': ['backup', 'restore', 'recover', 'skip-entry'],
  'Simulate and measure:': ['sim', 'bench'],
}

/**
 * `added` are the commands of services, tools and applications. Call this after adding all
 * commands, so that the help of their subcommands does not inherit the settings.
 */
export function groupCommands(program: Command, added: readonly ServiceCommand[]): void {
  const groups = new Map(Object.entries(GROUPS))
  const listed = Object.values(GROUPS).flat()
  const unlisted = added.filter(({ name }) => !listed.includes(name))
  // The default heading comes after those that commands have chosen.
  for (const { name, heading = SERVICES } of [...unlisted].sort(
    (a, b) => Number(!a.heading) - Number(!b.heading),
  ))
    groups.set(heading, [...(groups.get(heading) ?? []), name])
  groups.set(OTHER, ['completion', 'help'])
  const order = [...groups.values()].flat()
  for (const [heading, names] of groups) {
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
    // Each command's own help shows its arguments, which leaves more room for the descriptions
    // here.
    subcommandTerm: (command) => command.name(),
  })
  program.addHelpText(
    'after',
    '\nRun "plasma COMMAND --help" for the arguments and options of a command.',
  )
}
