/** Brings one control plane in line with its entry in the registry, and reports its status. */

import { rm } from 'node:fs/promises'
import { join } from 'node:path'
import { type Entry, registry, type Status } from '../actors.ts'
import { REGISTRY_KEY } from '../names.ts'
import { backoffMs } from './component.ts'
import { type Deps, Instance, planesDirectory } from './instance.ts'
import { removeStorage } from './storage.ts'

const MAX_ERROR_CHARS = 1000

export class Reconciler {
  readonly #deps: Deps
  #instance: Instance | undefined
  #step: Promise<void> | undefined
  #failures = 0
  #retryMs = 0
  #status: Status | undefined
  #reported = ''

  constructor(deps: Deps) {
    this.#deps = deps
  }

  /** Starts a step, unless one is in progress. `epoch` is the registry's. */
  poke(entry: Entry, epoch: number): void {
    this.#step ??= this.#reconcile(entry)
      .then(() => this.#report(entry.id, epoch))
      .catch((error: unknown) => this.#deps.log.warn({ error }, 'cannot report the status'))
      .finally(() => (this.#step = undefined))
  }

  /** Stops the components, and keeps the data. */
  async stop(): Promise<void> {
    await this.#step
    await this.#stopInstance()
  }

  async #reconcile(entry: Entry): Promise<void> {
    const isNewDeletion = entry.deleting && this.#status?.phase !== 'deleting'
    if (performance.now() < this.#retryMs && !isNewDeletion) return
    try {
      this.#status = await (entry.deleting ? this.#delete(entry) : this.#run(entry))
      this.#failures = 0
    } catch (error) {
      const delayMs = backoffMs(++this.#failures)
      this.#retryMs = performance.now() + delayMs
      this.#deps.log.warn({ error, delayMs }, 'cannot start or delete the control plane; retrying')
      const text = error instanceof Error ? error.message : String(error)
      this.#status = { phase: entry.deleting ? 'deleting' : 'starting', error: text }
    }
  }

  async #run(entry: Entry): Promise<Status> {
    if (this.#instance?.needsRenewal) await this.#stopInstance()
    this.#instance ??= await Instance.start(this.#deps, entry)
    return this.#instance.check()
  }

  async #delete({ id }: Entry): Promise<undefined> {
    const { client, config, log } = this.#deps
    await this.#stopInstance()
    await removeStorage(client, id)
    await rm(join(planesDirectory(config), id), { recursive: true, force: true })
    await client.actor(registry, REGISTRY_KEY).cleaned({ id })
    log.info({}, 'control plane deleted')
  }

  async #stopInstance(): Promise<void> {
    await this.#instance?.stop()
    this.#instance = undefined
  }

  async #report(id: string, epoch: number): Promise<void> {
    if (this.#status === undefined) return
    const error = this.#status.error.slice(0, MAX_ERROR_CHARS).replace(/\p{C}/gu, ' ')
    const status = { ...this.#status, error }
    const report = JSON.stringify([epoch, status])
    if (report === this.#reported) return
    // A call that fails may still be applied.
    this.#reported = ''
    await this.#deps.client.actor(registry, REGISTRY_KEY).report({ id, status })
    this.#reported = report
    this.#deps.log.info({ phase: status.phase, problem: status.error }, 'status reported')
  }
}
