/** Supervises one QEMU process, from its start or adoption until it is gone. */

import { rm } from 'node:fs/promises'
import type { Guest } from '../hypervisor.ts'
import { summarize } from './errors.ts'
import type { QemuOptions } from './options.ts'
import { exists, kill, killAll, type ProcessId } from './processes.ts'
import type { Exit } from './programs.ts'
import { QemuSocket, Qmp } from './sockets.ts'

const POLL_MS = 1000
const RECONNECT_MS = 50
const MAX_OUTPUT_BYTES = 64 * 1024

export interface Run {
  /** The value of QEMU's `-name`, by which the process is found. It ends with the run ID. */
  readonly name: string
  readonly directory: string
  /** Undefined if the process has exited already. */
  readonly process: ProcessId | undefined
  /** Undefined for an adopted process. `prepare` runs before the guest does. */
  readonly child?: { readonly exit: Promise<Exit>; prepare(): Promise<unknown>; unref(): void }
}

export class QemuGuest implements Guest {
  readonly ended: Promise<string | undefined>
  /** Resolves with true when the guest is known to have run, or else with false after `ended`. */
  readonly booted: Promise<boolean>
  readonly #run: Run
  readonly #console = new QemuSocket()
  readonly #qmp = new Qmp()
  #output = Buffer.alloc(0)
  #outcome: { readonly failure: string | undefined } | undefined
  #released = false
  #powerDownRequested = false
  #wake = () => {}
  #onBoot = () => {}

  constructor(run: Run, options: QemuOptions) {
    this.#run = run
    this.ended = this.#supervise(options)
    this.booted = new Promise((resolve) => {
      this.#onBoot = () => resolve(true)
      void this.ended.then(() => resolve(false))
    })
  }

  powerDown(): void {
    this.#powerDownRequested = true
    this.#wake()
  }

  kill(): void {
    this.end()
  }

  /** Kills the process. The first call determines the result of `ended`. */
  end(failure?: string): void {
    this.#outcome ??= { failure }
    if (this.#run.process !== undefined) kill(this.#run.process)
    this.#qmp.disconnect()
    this.#wake()
  }

  /** Ends the supervision and leaves the process running, unless it is being killed. */
  release(): void {
    if (this.#outcome !== undefined) return
    this.#released = true
    this.#run.child?.unref()
    this.#console.disconnect()
    this.#qmp.disconnect()
  }

  readConsole(maxBytes: number): Uint8Array {
    const bytes = new Uint8Array(this.#output.subarray(0, Math.max(0, maxBytes)))
    this.#output = this.#output.subarray(bytes.length)
    return bytes
  }

  writeConsole(bytes: Uint8Array): void {
    this.#console.write(bytes)
  }

  async #supervise(options: QemuOptions): Promise<string | undefined> {
    const { name, directory, process, child } = this.#run
    while (this.#outcome === undefined && process !== undefined && exists(process)) {
      if (this.#released) return new Promise(() => {})
      const woken = new Promise<void>((resolve) => {
        this.#wake = resolve
      })
      // An unresponsive process may still run its guest, so a failed poll is only repeated.
      await this.#poll().catch(() => {})
      const timer = setTimeout(this.#wake, this.#qmp.connected ? POLL_MS : RECONNECT_MS)
      await woken
      clearTimeout(timer)
    }
    const outcome = this.#outcome
    await killAll(process, name)
    // The last output is still in the socket.
    await this.#console.closed
    const exit = await child?.exit
    await rm(directory, { recursive: true, force: true }).catch((err) =>
      options.log.warn({ err }, 'cannot remove leftover files'),
    )
    const crash = summarize('QEMU exited unexpectedly', exit?.reason ?? '', options)
    const failure = outcome === undefined ? crash : outcome.failure
    options.log.info({ process: name, failure, stderr: exit?.output }, 'a QEMU process ended')
    return failure
  }

  async #poll(): Promise<void> {
    const { directory, child } = this.#run
    const qmp = this.#qmp
    const receive = (bytes: Buffer) => {
      this.#output = Buffer.concat([this.#output, bytes]).subarray(-MAX_OUTPUT_BYTES)
    }
    // In this order, QEMU has accepted the console's connection by the time that QMP responds.
    if (!this.#console.connected) await this.#console.connect(directory, 'console', receive)
    if (!qmp.connected && !this.#released) await qmp.open(directory, () => this.#wake())
    const { status } = await qmp.execute<{ status: string }>('query-status')
    if (status === 'prelaunch') {
      if (child === undefined) return this.end('the agent stopped while the VM was starting')
      await child.prepare()
      // If `end` was called meanwhile, it has disconnected, and this rejects.
      await qmp.execute('cont')
    } else if (status === 'shutdown') this.end()
    else if (status === 'guest-panicked') this.end("the guest's kernel panicked")
    else if (status === 'io-error') {
      const disks = await qmp.execute<{ 'io-status'?: string }[]>('query-block')
      const full = disks.some((disk) => disk['io-status'] === 'nospace')
      this.end(full ? "the host's file system is full" : "the host's disk reported an I/O error")
    } else if (status !== 'running') this.end(`QEMU stopped the guest in the state ${status}`)
    this.#onBoot()
    if (this.#powerDownRequested) {
      await qmp.execute('system_powerdown')
      this.#powerDownRequested = false
    }
  }
}
