/** Runs an agent on a real host. */

import { execFile } from 'node:child_process'
import { addAbortListener } from 'node:events'
import { existsSync } from 'node:fs'
import { dirname, resolve } from 'node:path'
import { setTimeout as pause } from 'node:timers/promises'
import { promisify } from 'node:util'
import {
  CommandError,
  connectOptionsOfSection,
  findProgram,
  loadConfigFile,
} from 'plasma-cluster/cli'
import { connect } from 'plasma-cluster/client'
import { kvmWorks, QemuHypervisor } from '../qemu/hypervisor.ts'
import { NameTaken, runAgent } from './agent.ts'
import { type AgentConfig, agentConfig } from './config.ts'
import { type Fencing, type Log, messageOf } from './environment.ts'
import { claimDirectory } from './identity.ts'
import { ChainfireRegistry } from './registry.ts'

export const INSTALL_QEMU = 'on Debian, run apt install qemu-system-x86 qemu-utils'
const FENCE_TIMEOUT_MS = 120_000

/** Returns when `signal` aborts, and leaves the guests running. Throws `CommandError`. */
export async function runAgentFrom(file: string, log: Log, signal: AbortSignal): Promise<void> {
  if (process.platform !== 'linux') throw new CommandError('the agent runs only on Linux')
  const config = loadConfigFile(file, agentConfig)
  const { name, cpus, memoryMiB, leaseSeconds } = config
  const qemu = await qemuOptionsOf(config, file, log)
  const fencing = fencingOf(config, file, signal)
  const options = connectOptionsOfSection(config.cluster, file)
  const machine = await claimDirectory(qemu.dataDirectory, name)

  const client = connect(options)
  const hypervisor = new QemuHypervisor({ ...qemu, machine })
  const own = { name, capacity: { cpus, memoryMiB }, sharedDisks: config.sharedDisks !== undefined }
  log.info({ ...own, accelerator: qemu.accelerator }, 'agent started')
  signal.addEventListener('abort', () => client.close())
  try {
    await runAgent({
      name,
      machine,
      leaseMs: leaseSeconds * 1000,
      stopMs: config.stopSeconds * 1000,
      actors: client.actors,
      hypervisor,
      registry: new ChainfireRegistry(client, own, leaseSeconds),
      fencing,
      log,
      signal,
      sleep: (ms) => pause(ms, undefined, { signal }).catch(() => {}),
      nowMs: () => performance.now(),
    })
    log.info({}, 'agent stopped; its guests keep running')
  } catch (error) {
    if (!(error instanceof NameTaken)) {
      throw new CommandError(`cannot use the data directory: ${messageOf(error)}`)
    }
    throw new CommandError(
      `the host ${name} is registered with a data directory other than ${qemu.dataDirectory}. Correct "data" or "name" in ${file}, ` +
        `or, to replace that host, power it off and run plasma vm host remove ${name}`,
    )
  } finally {
    hypervisor.close()
    client.close()
  }
}

/** Paths are relative to the config file. */
const pathOf = (file: string, path: string): string => resolve(dirname(file), path)

function directoryOf(file: string, key: string, path: string): string {
  const resolved = pathOf(file, path)
  if (existsSync(`${resolved}/`)) return resolved
  throw new CommandError(`${file}: ${key}: ${resolved} is not an accessible directory; create it`)
}

function programOf(file: string, key: string, name: string, fix: string): string {
  const found = findProgram(name.includes('/') ? pathOf(file, name) : name)
  if (found !== undefined) return found
  throw new CommandError(`${file}: ${key}: cannot find the program ${name}; ${fix}`)
}

async function qemuOptionsOf(config: AgentConfig, file: string, log: Log) {
  const qemu = programOf(file, 'qemu', config.qemu, INSTALL_QEMU)
  const hasKvm = config.accelerator !== 'tcg' && (await kvmWorks(qemu))
  if (!hasKvm && config.accelerator === 'kvm') {
    throw new CommandError('KVM does not work; check access to /dev/kvm, or set accelerator: auto')
  }
  if (!hasKvm && config.accelerator === 'auto')
    log.warn({}, 'KVM is unavailable; guests are emulated')
  return {
    dataDirectory: pathOf(file, config.data),
    imageDirectory: directoryOf(file, 'images', config.images),
    sharedDirectory: config.sharedDisks && directoryOf(file, 'sharedDisks', config.sharedDisks),
    qemu,
    qemuImg: programOf(file, 'qemuImg', config.qemuImg, INSTALL_QEMU),
    accelerator: hasKvm ? ('kvm' as const) : ('tcg' as const),
    bridge: config.bridge,
    log,
  }
}

export function fencingOf(
  { fence }: Pick<AgentConfig, 'fence'>,
  file: string,
  signal: AbortSignal,
): Fencing | undefined {
  if (fence === undefined) return undefined
  const [name, ...args] = fence.command
  const program = programOf(file, 'fence.command', name, 'give its path')
  return {
    afterMs: fence.afterSeconds * 1000,
    async powerOff(host) {
      // SIGKILL, because a program that handles SIGTERM might exit with 0.
      const options = { timeout: FENCE_TIMEOUT_MS, killSignal: 'SIGKILL' } as const
      const running = promisify(execFile)(program, [...args, host], options)
      // Otherwise it keeps the agent from exiting. The option `signal` would send SIGTERM.
      const listener = addAbortListener(signal, () => {
        running.child.kill('SIGKILL')
        for (const pipe of running.child.stdio) pipe?.destroy()
      })
      await running.finally(() => listener[Symbol.dispose]())
    },
  }
}
