/** The entry point of `plasma`. It adds the applications to the CLI, which they import as a library. */

import { runProgram } from './src/cli/program.ts'

await runProgram({
  vmc: {
    command: 'vm',
    description: 'Manage virtual machines, or run the agent of a host',
    loadCommands: () => import('./apps/vmc/command.ts'),
    loadSmoke: () => import('./apps/vmc/smoke.ts'),
  },
  k8shost: {
    command: 'k8s',
    description: 'Manage Kubernetes control planes, or host them',
    loadCommands: () => import('./apps/k8shost/command.ts'),
    loadSmoke: () => import('./apps/k8shost/smoke.ts'),
  },
})
