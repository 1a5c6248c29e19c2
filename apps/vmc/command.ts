import type { Command } from 'commander'
import { withClusterFlags } from 'plasma/cli'

export function addVmCommands(command: Command): void {
  withClusterFlags(command)
}
