/** The hypervisor of a Linux host: one detached QEMU process per run. */

import { spawn } from 'node:child_process'
import { setMaxListeners } from 'node:events'
import { mkdir, realpath, rm } from 'node:fs/promises'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import type { Disk, Guest, Hypervisor, Launch } from '../hypervisor.ts'
import { Disks, removeEntries, sha256 } from './disks.ts'
import { TenantError, tenantError } from './errors.ts'
import { QemuGuest, type Run } from './guest.ts'
import { joinBridge, qemuArguments, validate } from './machine.ts'
import type { QemuOptions } from './options.ts'
import { findProcesses, identify } from './processes.ts'
import { ENVIRONMENT, exitOf } from './programs.ts'

export { kvmWorks } from './machine.ts'

const START_TIMEOUT_MS = 60_000
/** After this time, a process is adopted although its state is unknown. */
const ADOPT_TIMEOUT_MS = 2000
const CANCELLED = 'the start was cancelled'

export class QemuHypervisor implements Hypervisor {
  readonly #options: QemuOptions
  readonly #disks: Disks
  readonly #runs: string
  readonly #closed = new AbortController()

  constructor(options: QemuOptions) {
    this.#options = options
    this.#disks = new Disks(options)
    this.#runs = join(options.dataDirectory, 'runs')
    setMaxListeners(0, this.#closed.signal)
  }

  /** Processes that have not run guest code are killed and left out. */
  async adopt(): Promise<ReadonlyMap<string, Guest>> {
    try {
      const prefix = await this.#prepare()
      const guests = new Map<string, QemuGuest>()
      for (const process of await findProcesses(prefix)) {
        const { name } = process
        const runId = name.slice(prefix.length)
        if (guests.has(runId) || !/^[0-9a-f]{32}$/.test(runId)) continue
        const run = { runId, name, process, directory: join(this.#runs, runId) }
        guests.set(runId, new QemuGuest(run, this.#options, this.#closed.signal))
      }
      await removeEntries(this.#runs, (runId) => !guests.has(runId)).catch((err) =>
        this.#options.log.warn({ err }, 'cannot remove the directory of a run'),
      )
      await this.#disks.clean()
      const known = [...guests].map(async ([runId, guest]) => {
        await Promise.race([guest.booted, guest.ended])
        if (guest.ending) await guest.ended
        return guest.abandoned ? [runId] : []
      })
      const timeout = sleep(ADOPT_TIMEOUT_MS, [], { ref: false })
      const abandoned = await Promise.all(known.map((one) => Promise.race([one, timeout])))
      for (const runId of abandoned.flat()) guests.delete(runId)
      return guests
    } catch (error) {
      throw tenantError('cannot adopt the running VMs', error, this.#options)
    }
  }

  async start(launch: Launch, cancelled: AbortSignal): Promise<Guest> {
    validate(launch)
    const { runId } = launch
    const directory = join(this.#runs, runId)
    const controller = new AbortController()
    const { signal } = controller
    const abort = () => controller.abort()
    const causes = [cancelled, this.#closed.signal]
    for (const cause of causes) cause.addEventListener('abort', abort)
    if (causes.some((cause) => cause.aborted)) abort()
    let step = 'cannot prepare the run'
    let created = false
    try {
      const name = (await this.#prepare()) + runId
      // This fails if the run exists already.
      await mkdir(directory)
      created = true
      step = 'cannot create the disk'
      const diskPath = await this.#disks.provide(launch, directory, signal)
      step = 'cannot start QEMU'
      return await this.#boot(launch, { runId, name, directory }, diskPath, signal)
    } catch (error) {
      if (created) await rm(directory, { recursive: true, force: true }).catch(() => {})
      throw signal.aborted ? new TenantError(CANCELLED) : tenantError(step, error, this.#options)
    } finally {
      for (const cause of causes) cause.removeEventListener('abort', abort)
    }
  }

  /** Rejects for a shared disk if the shared directory is unavailable, as does `eraseDisk`. */
  hasDisk(disk: Disk): Promise<boolean> {
    return this.#disks.has(disk).catch((error) => {
      throw tenantError('cannot look for the disk', error, this.#options)
    })
  }

  eraseDisk(disk: Disk): Promise<void> {
    return this.#disks.erase(disk).catch((error) => {
      throw tenantError('cannot erase the disk', error, this.#options)
    })
  }

  /** Cancels all starts and disconnects. Guests continue, and their `ended` no longer resolves. */
  close(): void {
    this.#closed.abort()
  }

  /** Creates the directories. Returns the prefix of the names of this data directory's processes. */
  async #prepare(): Promise<string> {
    for (const directory of [this.#runs, this.#disks.localDirectory]) {
      // Access to a QMP socket is access to the agent's account.
      await mkdir(directory, { recursive: true, mode: 0o700 })
    }
    return `plasma-vmc-${sha256(await realpath(this.#options.dataDirectory)).slice(0, 32)}-`
  }

  async #boot(launch: Launch, run: Omit<Run, 'process'>, diskPath: string, signal: AbortSignal) {
    const options = this.#options
    signal.throwIfAborted()
    const child = spawn(options.qemu, qemuArguments(launch, run.name, diskPath, options), {
      cwd: run.directory,
      env: ENVIRONMENT,
      detached: true,
      stdio: ['ignore', 'ignore', 'pipe'],
    })
    const exit = exitOf(child)
    let process: Run['process']
    try {
      if (child.pid !== undefined) process = identify(child.pid)
    } catch (error) {
      child.kill('SIGKILL')
      await exit
      throw error
    }
    const prepare = async () => {
      if (options.bridge === undefined) return
      await joinBridge(launch, run.name, options.bridge, signal).catch((error) =>
        guest.end(tenantError("cannot join the host's bridge", error, options).message),
      )
    }
    // A guest that is still starting is supervised until it is gone, even after `close`.
    const released = new AbortController()
    const guest = new QemuGuest(
      { ...run, process, child: { exit, prepare } },
      options,
      released.signal,
    )
    const timer = setTimeout(() => guest.end('QEMU did not start in time'), START_TIMEOUT_MS)
    signal.addEventListener('abort', () => guest.end(CANCELLED))
    const booted = await Promise.race([
      guest.booted.then(() => true),
      guest.ended.then(() => false),
    ])
    clearTimeout(timer)
    if (!booted || signal.aborted) throw new TenantError((await guest.ended) ?? CANCELLED)
    const release = () => {
      released.abort()
      child.stderr.destroy()
      child.unref()
    }
    this.#closed.signal.addEventListener('abort', release)
    void guest.ended.then(() => this.#closed.signal.removeEventListener('abort', release))
    options.log.info({ runId: run.runId, pid: child.pid, disk: diskPath }, 'started a QEMU process')
    return guest
  }
}
