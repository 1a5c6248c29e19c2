/** PlasmaVMC's part of `plasma smoke`: an agent in this process boots the sample image. */

import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { type AppSmoke, ensure, findProgram, retryFor, type SmokeContext } from 'plasma-cluster/cli'
import { vm } from './actors/vm.ts'
import { readIdentity } from './agent/identity.ts'
import { INSTALL_QEMU, runAgentFrom } from './agent/main.ts'
import { readConsole } from './commands/console.ts'
import { readStatus } from './commands/session.ts'
import { processPrefix } from './qemu/hypervisor.ts'
import { killAll } from './qemu/processes.ts'
import { SAMPLE_GREETING, SAMPLE_IMAGE, setUpAgent } from './setup.ts'

const TIMEOUT_MS = 60_000

const orgOf = ({ name }: SmokeContext): string => `${name}-vmc`
const keyOf = (context: SmokeContext): string => `${orgOf(context)}/shop/web`

export const missing: AppSmoke['missing'] = () => {
  if (process.platform !== 'linux') return 'it runs only on Linux'
  const program = ['qemu-system-x86_64', 'qemu-img'].find((name) => !findProgram(name))
  return program && `${program} is not on PATH; ${INSTALL_QEMU}`
}

export const checks: AppSmoke['checks'] = [
  {
    name: 'a VM boots and writes to its console',
    async run(context) {
      const { client } = context
      const key = keyOf(context)
      await client.iam.create(
        { of: 'org', record: { id: orgOf(context), title: '' } },
        { of: 'project', record: { id: `${orgOf(context)}/shop`, title: '', resources: [] } },
      )
      const { failed } = await startAgent(context)
      const spec = { image: SAMPLE_IMAGE, cpus: 1, memoryMiB: 16, disk: 'local' } as const
      await retryFor(TIMEOUT_MS, () => client.actor(vm, key).create(spec))
      const booted = retryFor(TIMEOUT_MS, async () => {
        const [status, { bytes }] = [await readStatus(client, key), await readConsole(client, key)]
        ensure(bytes.includes(SAMPLE_GREETING), `it is ${status?.observed}: ${status?.error}`)
        return `it printed "${SAMPLE_GREETING}"`
      })
      return Promise.race([booted, failed])
    },
  },
  {
    name: 'the VM is deleted',
    async run(context) {
      const { client } = context
      const key = keyOf(context)
      await client.actor(vm, key).delete()
      await retryFor(TIMEOUT_MS, async () => {
        const status = await readStatus(client, key)
        ensure(status === undefined, `it is ${status?.observed}: ${status?.error}`)
      })
      return 'its process has ended, and its disk is erased'
    },
  },
]

async function startAgent(context: SmokeContext): Promise<{ failed: Promise<never> }> {
  const directory = mkdtempSync(join(tmpdir(), 'plasma-vmc-'))
  context.defer(() => rmSync(directory, { recursive: true, force: true }))
  const flags = { endpoints: context.endpoints.join() }
  // Nested KVM can take seconds to start, and the sample image gains nothing from it.
  const settings = 'name: smoke\naccelerator: tcg\n'
  const [config] = await setUpAgent(context.client, flags, directory, settings)
  const stop = new AbortController()
  const running = runAgentFrom(config as string, { info() {}, warn() {} }, stop.signal)
  context.defer(async () => {
    stop.abort()
    await running.catch(() => {})
    // A guest outlives its agent, and after Ctrl-C no cluster is left that could delete it.
    const { machine } = readIdentity(join(directory, 'data'), 'smoke')
    await killAll(undefined, processPrefix(machine))
  })
  const failed = new Promise<never>((_, reject) => running.catch(reject))
  failed.catch(() => {})
  return { failed }
}
