/** The entry point of `plasma`. It adds the applications and the tools to the CLI, which stands below them. */

import { runProgram } from './src/cli/program.ts'

const apps = {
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
}

await runProgram(apps, [
  {
    command: 'sim',
    description: 'Run the deterministic simulator',
    loadCommands: () => import('./sim/main.ts'),
  },
  {
    command: 'bench',
    description: 'Compare Plasma with etcd, Restate and workerd',
    loadCommands: () => import('./bench/main.ts'),
  },
])
