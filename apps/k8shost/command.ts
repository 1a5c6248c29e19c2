import type { Command } from 'commander'
import { withClusterFlags } from 'plasma/cli'

export function addK8sCommands(command: Command): void {
  withClusterFlags(command)
}
