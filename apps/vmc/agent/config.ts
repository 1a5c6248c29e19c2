/** The agent's config file. */

import { availableParallelism, hostname, totalmem } from 'node:os'
import { z } from 'plasma-cluster/actors'
import { clusterSection } from 'plasma-cluster/cli'
import { name } from '../actors/protocol.ts'

const path = z.string({ error: 'must be a path' }).min(1, { error: 'must be a path' })
const positive = (unit: string, max: number) => {
  const error = `must be a number of ${unit} from 1 to ${max}`
  return z.number({ error }).int({ error }).min(1, { error }).max(max, { error })
}

/** Left for the host, and for QEMU's own use. */
const RESERVED_MEMORY_SHARE = 0.2
const defaultMemoryMiB = () => Math.floor((totalmem() / 2 ** 20) * (1 - RESERVED_MEMORY_SHARE))

export const agentConfig = z.strictObject({
  cluster: clusterSection,
  name: name.prefault(() => hostname().toLowerCase()),
  data: path,
  images: path,
  sharedDisks: path.optional(),
  cpus: positive('CPUs', 65_536).default(availableParallelism),
  memoryMiB: positive('MiB', 2 ** 30).default(defaultMemoryMiB),
  accelerator: z
    .enum(['auto', 'kvm', 'tcg'], { error: 'must be auto, kvm or tcg' })
    .default('auto'),
  bridge: z
    .string()
    .regex(/^\w[\w.-]{0,14}$/, { error: 'must be the name of a network interface' })
    .optional(),
  qemu: path.default('qemu-system-x86_64'),
  qemuImg: path.default('qemu-img'),
  leaseSeconds: positive('seconds', 3600).default(10),
  stopSeconds: positive('seconds', 86_400).default(60),
  fence: z
    .strictObject({
      command: z.tuple([path], z.string(), {
        error: 'must be a list: a program and its arguments',
      }),
      afterSeconds: positive('seconds', 86_400).default(60),
    })
    .optional(),
})
export type AgentConfig = z.output<typeof agentConfig>
