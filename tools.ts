/** The commands of `plasma` that belong to no service: the applications and the tools. */

import type { ServiceCommand } from './src/node/service.ts'
import { preferSources } from './src/package/own-files.ts'

/** The applications import this package by its name, which must not lead to a stale build. */
function fromSources<T>(load: () => Promise<T>): () => Promise<T> {
  return () => {
    preferSources()
    return load()
  }
}

const SMOKE_TESTS = {
  vmc: () => import('./apps/vmc/smoke.ts'),
  k8shost: () => import('./apps/k8shost/smoke.ts'),
}

export const TOOLS: readonly ServiceCommand[] = [
  {
    name: 'vm',
    description: 'Manage virtual machines, or run the agent of a host',
    load: fromSources(() => import('./apps/vmc/command.ts')),
  },
  {
    name: 'k8s',
    description: 'Manage Kubernetes control planes, or host them',
    load: fromSources(() => import('./apps/k8shost/command.ts')),
  },
  {
    name: 'smoke',
    description: 'Run smoke tests on a temporary or an existing cluster',
    load: fromSources(async () => {
      const { defineSmoke } = await import('./src/cli/smoke/command.ts')
      return { defineCommand: (command) => defineSmoke(command, (app) => SMOKE_TESTS[app]()) }
    }),
  },
  {
    name: 'sim',
    description: 'Run the deterministic simulator',
    load: () => import('./sim/main.ts'),
  },
  {
    name: 'bench',
    description: 'Compare Plasma with etcd, Restate and workerd',
    load: () => import('./bench/main.ts'),
  },
]
