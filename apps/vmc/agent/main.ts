/** Runs an agent on a real host. */

import { execFile } from 'node:child_process'
import { statSync } from 'node:fs'
import { dirname, resolve } from 'node:path'
import { setTimeout as pause } from 'node:timers/promises'
import { promisify } from 'node:util'
import { CommandError, connectOptionsOfSection, findProgram, loadConfigFile } from 'plasma/cli'
import { connect } from 'plasma/client'
import { kvmWorks, QemuHypervisor } from '../qemu/hypervisor.ts'
import { NameTaken, runAgent } from './agent.ts'
import { type AgentConfig, agentConfig } from './config.ts'
import type { Fencing, Log } from './environment.ts'
import { claimDirectory } from './identity.ts'
import { ChainfireRegistry } from './registry.ts'

export const INSTALL_QEMU = 'on Debian, run apt install qemu-system-x86 qemu-utils'
const FENCE_TIMEOUT_MS = 120_000

/** Returns when `signal` aborts, and leaves the guests running. Throws `CommandError`. */
export async function runAgentFrom(file: string, log: Log, signal: AbortSignal): Promise<void> {
  if (process.platform !== 'linux') throw new CommandError('the agent runs only on Linux')
  const config = loadConfigFile(file, agentConfig)
  const { name, cpus, memoryMiB, leaseSeconds } = config
  const paths = new Paths(file)
  const qemu = await qemuOptionsOf(config, paths, log)
  const fencing = fencingOf(config, paths)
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
    if (!(error instanceof NameTaken)) throw error
    throw new CommandError(
      `the host ${name} has another data directory than ${qemu.dataDirectory}. Correct "data" or "name" in ${file}, ` +
        `or, to replace that host, power it off and run plasma vm host remove ${name}`,
    )
  } finally {
    hypervisor.close()
    client.close()
  }
}

/** Resolves the paths of a config against its directory. */
class Paths {
  readonly #file: string

  constructor(file: string) {
    this.#file = file
  }

  resolve(path: string): string {
    return resolve(dirname(this.#file), path)
  }

  directory(key: string, path: string): string {
    const resolved = this.resolve(path)
    if (statSync(resolved, { throwIfNoEntry: false })?.isDirectory()) return resolved
    throw new CommandError(`${this.#file}: ${key}: ${resolved} is not a directory; create it`)
  }

  program(key: string, name: string, fix: string): string {
    const found = findProgram(name.includes('/') ? this.resolve(name) : name)
    if (found !== undefined) return found
    throw new CommandError(`${this.#file}: ${key}: cannot find the program ${name}; ${fix}`)
  }
}

async function qemuOptionsOf(config: AgentConfig, paths: Paths, log: Log) {
  const qemu = paths.program('qemu', config.qemu, INSTALL_QEMU)
  const hasKvm = config.accelerator !== 'tcg' && (await kvmWorks(qemu))
  if (!hasKvm && config.accelerator === 'kvm') {
    throw new CommandError('KVM does not work; check access to /dev/kvm, or set accelerator: auto')
  }
  if (!hasKvm && config.accelerator === 'auto')
    log.warn({}, 'KVM is unavailable; guests are emulated')
  return {
    dataDirectory: paths.resolve(config.data),
    imageDirectory: paths.directory('images', config.images),
    sharedDirectory: config.sharedDisks && paths.directory('sharedDisks', config.sharedDisks),
    qemu,
    qemuImg: paths.program('qemuImg', config.qemuImg, INSTALL_QEMU),
    accelerator: hasKvm ? ('kvm' as const) : ('tcg' as const),
    bridge: config.bridge,
    log,
  }
}

function fencingOf({ fence }: AgentConfig, paths: Paths): Fencing | undefined {
  if (fence === undefined) return undefined
  const [name, ...args] = fence.command
  const program = paths.program('fence.command', name, 'give its path')
  return {
    afterMs: fence.afterSeconds * 1000,
    async powerOff(host) {
      // SIGKILL, because a program that handles SIGTERM might exit with 0.
      const options = { timeout: FENCE_TIMEOUT_MS, killSignal: 'SIGKILL' } as const
      await promisify(execFile)(program, [...args, host], options)
    },
  }
}
