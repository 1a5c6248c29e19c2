/**
 * The life of a node inside a user's program. Where `plasma node` would exit with a message, this
 * stops the node and tells the program. Where its operator would start it again with `--rejoin`,
 * this does so by itself.
 */

import { EventEmitter } from 'node:events'
import type { Exit } from '../../core/membership/admission.ts'
import { NodeError } from '../../node/error.ts'
import { type RunningNode, startNode } from '../../node/start.ts'
import { versionOfPackage } from '../../package/own-files.ts'
import { withOwnAdvice } from './advice.ts'
import { services } from './services.ts'
import type { Settings } from './settings.ts'

/**
 * The data directories of this process's nodes. A directory's lock keeps out only other processes.
 */
const directoriesInUse = new Set<string>()

/** Throws `NodeError` if a node of this process uses the directory. Returns how to release it. */
function claimDirectory(data: string): () => void {
  if (directoriesInUse.has(data))
    throw new NodeError(`${data} is in use by another node of this process; stop that first`)
  directoriesInUse.add(data)
  return () => void directoriesInUse.delete(data)
}

/** Keeps this process's nodes out of a data directory during some work on it. */
export const withDirectory = <T>(data: string, work: () => Promise<T>): Promise<T> => {
  const release = claimDirectory(data)
  return work().finally(release)
}

/** It emits `change` when the members or the links have changed, and when the node has ended. */
export class EmbeddedNode extends EventEmitter<{ change: [] }> {
  /** It is undefined while the node starts again to rejoin, and once it has begun to stop. */
  running: RunningNode | undefined
  /** The latest node that has run. */
  latest!: RunningNode
  /** It is aborted once the node begins to stop. */
  readonly ending = new AbortController()
  /** Each of these ends a request that the running node has not answered. */
  readonly unanswered = new Set<() => void>()
  readonly settings: Settings
  readonly #data: string
  readonly #stopped = Promise.withResolvers<void>()
  /** The start or the restart that is in progress, or else the last one. */
  #starting: Promise<unknown> = Promise.resolve()
  #stopping: Promise<void> | undefined
  #releaseDirectory = (): void => {}

  constructor(settings: Settings, data: string) {
    super()
    this.settings = settings
    this.#data = data
    this.setMaxListeners(0)
  }

  /** See `RuntimeNode.stopped`. */
  get stopped(): Promise<void> {
    return this.#stopped.promise
  }

  /**
   * `prepare` runs once the data directory is claimed. It resolves with a ticket, if the base is to
   * redeem one. Throws `NodeError` or `ConfigError`.
   */
  async start(prepare: () => Promise<string | undefined>): Promise<void> {
    this.#releaseDirectory = claimDirectory(this.#data)
    try {
      const started = this.#run(false, await prepare())
      this.#starting = started.catch(() => {})
      await started
    } catch (error) {
      this.#releaseDirectory()
      throw error
    }
  }

  /** With a `failure`, `stopped` rejects. */
  stop(failure?: Error): Promise<void> {
    this.#stopping ??= (async () => {
      this.ending.abort(failure)
      await this.#starting
      await this.#halt().finally(this.#releaseDirectory)
      if (failure === undefined) this.#stopped.resolve()
      else this.#stopped.reject(failure)
    })()
    return this.#stopping
  }

  async #run(rejoin: boolean, ticket?: string): Promise<void> {
    const { config, merged } = this.settings.load()
    const refused = new AbortController()
    let isStarted = false
    const onExit = (exit: Exit): void => {
      if (refused.signal.aborted) return
      const error = new NodeError(withOwnAdvice(exit.reason))
      refused.abort(Object.assign(error, { needsRejoin: exit.needsRejoin }))
      if (isStarted) this.#onExit(error, exit)
    }
    const signal = AbortSignal.any([refused.signal, this.ending.signal])
    const join = ticket === undefined ? config.join : { ...config.join, ticket }
    const running = await startNode(
      { ...config, join },
      {
        ...{ services, rejoin, updateSettings: false, version: versionOfPackage() },
        locate: (path) => merged.locate(path),
        variablesIn: (value) => merged.variablesIn(value),
        embedding: {
          ...{ signal, onExit, withOwnAdvice, hasMadeSecret: !this.settings.namesSecret },
          onLocked: () => this.settings.save(),
        },
      },
    ).catch((error: unknown) => {
      if (!rejoin && Object(error).needsRejoin) return undefined
      throw error
    })
    if (running === undefined) return this.#run(true)
    isStarted = true
    this.running = running
    this.latest = running
    running.onChange(() => this.emit('change'))
    this.emit('change')
  }

  #onExit(error: NodeError, { needsRejoin }: Exit): void {
    if (!needsRejoin) {
      this.latest.log.error({ fatal: true }, error.message)
      void this.stop(error)
      return
    }
    this.latest.log.warn({}, 'the data directory is empty, so this node rejoins as a new member')
    this.#starting = this.#halt()
      .then(() => this.#run(true))
      .catch((failure: Error) => void this.stop(failure))
  }

  async #halt(): Promise<void> {
    const { running } = this
    this.running = undefined
    await running?.stop()
    for (const giveUp of this.unanswered) giveUp()
    this.emit('change')
  }
}
