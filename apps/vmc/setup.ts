/** Prepares a directory for an agent. */

import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { type ClusterFlags, makeDirectory, setUpService } from 'plasma-cluster/cli'
import type { PlasmaClient } from 'plasma-cluster/client'
import { host } from './actors/host.ts'
import { scheduler } from './actors/scheduler.ts'
import { HOSTS_PREFIX } from './agent/registry.ts'
import { bootSector } from './qemu/test-image.ts'

export const SAMPLE_IMAGE = 'hello'
export const SAMPLE_GREETING = 'Hello from PlasmaVMC'

/** An agent has no access to the VMs' actors. */
const PERMISSIONS = [
  {
    actions: ['actor:durable:*'],
    resources: [host, scheduler].map(({ kind }) => `actor/${kind}/*`),
  },
  { actions: ['chainfire:kv:*'], resources: [`key/${HOSTS_PREFIX}*`] },
  { actions: ['chainfire:lease:grant', 'chainfire:lease:keep-alive'], resources: ['*'] },
]

/** Writes a config, an API key and a sample image. Returns their paths, with the config first. */
export async function setUpAgent(
  client: PlasmaClient,
  flags: ClusterFlags,
  directory: string,
  settings = '',
): Promise<readonly string[]> {
  const files = await setUpService(client, flags, {
    account: 'vmc-agent',
    permissions: PERMISSIONS,
    file: join(directory, 'agent.yaml'),
    settings: `data: data\nimages: images\n${settings}`,
  })
  const image = join(directory, 'images', `${SAMPLE_IMAGE}.raw`)
  makeDirectory(join(directory, 'images'))
  writeFileSync(image, bootSector(SAMPLE_GREETING))
  return [...files, image]
}
