/** `plasma vm`. */

import type { Command } from 'commander'
import {
  openLog,
  printSetup,
  shutdownSignal,
  useLocalNode,
  withClusterFlags,
} from 'plasma-cluster/cli'
import { runAgentFrom } from './agent/main.ts'
import { addConsoleCommand } from './commands/console.ts'
import { addHostCommands } from './commands/hosts.ts'
import { withVmSession } from './commands/session.ts'
import { addLifecycleCommands } from './commands/vms.ts'
import { setUpAgent } from './setup.ts'

export function defineCommand(command: Command): void {
  withClusterFlags(command).hook('preAction', async (_, action) => {
    if (action.name() !== 'agent') await useLocalNode(command)
  })
  addLifecycleCommands(command)
  addConsoleCommand(command)
  addHostCommands(command)

  command
    .command('setup')
    .description("Write an agent's config and API key, and a sample image")
    .argument('<directory>', "the agent's directory")
    .action(
      withVmSession(async ({ client, out, flags }, directory) => {
        printSetup(out, await setUpAgent(client, flags, directory), 'plasma vm agent')
      }),
    )

  command
    .command('agent')
    .description("Run this host's VMs")
    .requiredOption('-c, --config <file>', 'config file')
    .action(({ config }) => runAgentFrom(config, openLog('vmc-agent'), shutdownSignal()))
}
