/** One run on this host, from its assignment or adoption until its process is gone. */

import { type Assignment, MAX_ERROR_LENGTH, type StopMode } from '../actors/protocol.ts'
import type { Guest } from '../hypervisor.ts'
import { type Environment, messageOf } from './environment.ts'

export interface RunResult {
  readonly error: string | null
  readonly hasDisk: boolean
}

export class LocalRun {
  /** Set once the guest has started. */
  guest: Guest | undefined
  /** Set once no process exists. None will be started. */
  result: RunResult | undefined
  readonly #environment: Environment
  readonly #runId: string
  readonly #cancel = new AbortController()
  #killAtMs: number | undefined

  private constructor(environment: Environment, runId: string) {
    this.#environment = environment
    this.#runId = runId
  }

  static adopt(environment: Environment, runId: string, guest: Guest): LocalRun {
    const run = new LocalRun(environment, runId)
    environment.log.info({ runId }, 'guest adopted')
    void run.#supervise(guest)
    return run
  }

  /** A run that is already `stopped` only finds out whether an earlier agent created its disk. */
  static begin(environment: Environment, assignment: Assignment, stopped: boolean): LocalRun {
    const run = new LocalRun(environment, assignment.runId)
    void run.#perform(assignment, stopped)
    return run
  }

  /** Whether the run is about to change. */
  get isChanging(): boolean {
    return this.result === undefined && (this.guest === undefined || this.#killAtMs !== undefined)
  }

  /** Call it repeatedly: it kills a guest that has ignored the power button for too long. */
  stop(mode: StopMode): void {
    const { nowMs, stopMs } = this.#environment
    this.#cancel.abort()
    if (this.guest === undefined || this.result !== undefined) return
    if (this.#killAtMs === undefined && mode === 'graceful') this.guest.powerDown()
    this.#killAtMs ??= nowMs() + stopMs
    if (mode === 'force' || nowMs() >= this.#killAtMs) this.guest.kill()
  }

  async #perform({ task, image, ...launch }: Assignment, stopped: boolean): Promise<void> {
    const { hypervisor, log, signal } = this.#environment
    const { runId, disk } = launch
    let error: string | null = null
    try {
      if (task === 'erase') await hypervisor.eraseDisk(disk)
      else if (!stopped) {
        const canceled = AbortSignal.any([signal, this.#cancel.signal])
        const guest = await hypervisor.start({ ...launch, image: image ?? undefined }, canceled)
        log.info({ runId, disk: disk.id }, 'guest started')
        return await this.#supervise(guest)
      }
    } catch (thrown) {
      error = messageOf(thrown)
    }
    // If in doubt, the disk exists: the VM then stays on this host, and no data is abandoned.
    this.#end(error, await hypervisor.hasDisk(disk).catch(() => disk.kind === 'local'))
  }

  async #supervise(guest: Guest): Promise<void> {
    this.guest = guest
    this.#end((await guest.ended) ?? null, true)
  }

  #end(error: string | null, hasDisk: boolean): void {
    this.#environment.log.info({ runId: this.#runId, error }, 'run ended')
    this.result = { error: error?.slice(0, MAX_ERROR_LENGTH).toWellFormed() ?? null, hasDisk }
  }
}
