/** Supervises one QEMU process, from its start or adoption until it is gone. */

import { rm } from 'node:fs/promises'
import type { Guest } from '../hypervisor.ts'
import { SerialConsole } from './console.ts'
import { summarize } from './errors.ts'
import type { QemuOptions } from './options.ts'
import { exists, kill, killAll, type ProcessId } from './processes.ts'
import type { Exit } from './programs.ts'
import { Qmp } from './qmp.ts'

const POLL_MS = 1000
const RECONNECT_MS = 50

export interface Run {
  readonly runId: string
  /** The value of QEMU's `-name`, by which the process is found. */
  readonly name: string
  readonly directory: string
  /** Undefined if the process has exited already. */
  readonly process: ProcessId | undefined
  /** Undefined for an adopted process. `prepare` runs before the guest does, and never rejects. */
  readonly child?: { readonly exit: Promise<Exit>; prepare(): Promise<void> }
}

export class QemuGuest implements Guest {
  readonly ended: Promise<string | undefined>
  /** Resolves when the guest is known to have run. */
  readonly booted: Promise<void>
  /** True if the process was adopted before it had run guest code, and is therefore killed. */
  abandoned = false
  readonly #run: Run
  readonly #options: QemuOptions
  readonly #console = new SerialConsole()
  readonly #qmp = new Qmp(() => this.#wake())
  #outcome: { readonly failure: string | undefined } | undefined
  #powerDownRequested = false
  #wake = () => {}
  #onBoot = () => {}

  /** When `closed` aborts, the supervision ends and the process continues. */
  constructor(run: Run, options: QemuOptions, closed: AbortSignal) {
    this.#run = run
    this.#options = options
    this.booted = new Promise((resolve) => {
      this.#onBoot = resolve
    })
    // It rejects only after `closed`, when the end of the process can no longer be reported.
    this.ended = new Promise((resolve) => this.#supervise(closed).then(resolve, () => {}))
  }

  get ending(): boolean {
    return this.#outcome !== undefined
  }

  powerDown(): void {
    this.#powerDownRequested = true
    this.#wake()
  }

  kill(): void {
    this.end(undefined)
  }

  /** Kills the process. The first call determines the result of `ended`. */
  end(failure: string | undefined): void {
    this.#outcome ??= { failure }
    if (this.#run.process !== undefined) kill(this.#run.process)
    this.#qmp.disconnect()
    this.#wake()
  }

  readConsole(maxBytes: number): Uint8Array {
    return this.#console.read(maxBytes)
  }

  writeConsole(bytes: Uint8Array): void {
    this.#console.write(bytes)
  }

  async #supervise(closed: AbortSignal): Promise<string | undefined> {
    const { runId, name, directory, process, child } = this.#run
    const { log } = this.#options
    while (!this.ending && process !== undefined && exists(process)) {
      closed.throwIfAborted()
      const woken = new Promise<void>((resolve) => {
        this.#wake = resolve
      })
      // An unresponsive process may still run its guest, so a failed poll is only repeated.
      await this.#poll(closed).catch(() => {})
      const timer = setTimeout(this.#wake, this.#qmp.connected ? POLL_MS : RECONNECT_MS)
      await woken
      clearTimeout(timer)
    }
    const outcome = this.#outcome
    await killAll(process, name, closed)
    await this.#console.drained()
    const exit = await child?.exit
    await rm(directory, { recursive: true, force: true }).catch((err) =>
      log.warn({ runId, err }, 'cannot remove the directory of a run'),
    )
    const { failure } = outcome ?? {
      failure: summarize('QEMU exited unexpectedly', exit?.reason ?? '', this.#options),
    }
    const level = failure === undefined ? 'info' : 'warn'
    log[level]({ runId, failure, stderr: exit?.output }, 'a QEMU process ended')
    return failure
  }

  async #poll(closed: AbortSignal): Promise<void> {
    const { directory, child } = this.#run
    const qmp = this.#qmp
    // In this order, QEMU has accepted the console's connection by the time that QMP responds.
    if (!this.#console.connected) await this.#console.connect(directory, closed)
    if (!qmp.connected) await qmp.connect(directory, closed)
    const { status } = await qmp.execute<{ status: string }>('query-status')
    if (status === 'prelaunch') {
      this.abandoned = child === undefined
      if (child === undefined) return this.end('the agent stopped while the VM was starting')
      await child.prepare()
      // If `end` was called meanwhile, it has disconnected, and this rejects.
      await qmp.execute('cont')
    }
    if (status === 'shutdown') this.end(undefined)
    else if (status === 'guest-panicked') this.end("the guest's kernel panicked")
    else if (status === 'internal-error') this.end('QEMU stopped the guest with an internal error')
    else if (status === 'io-error') {
      const disks = await qmp.execute<{ 'io-status'?: string }[]>('query-block')
      const full = disks.some((disk) => disk['io-status'] === 'nospace')
      this.end(
        `the disk failed: ${full ? "the host's file system is full" : 'I/O error on the host'}`,
      )
    }
    this.#onBoot()
    if (this.#powerDownRequested) {
      await qmp.execute('system_powerdown')
      this.#powerDownRequested = false
    }
  }
}
