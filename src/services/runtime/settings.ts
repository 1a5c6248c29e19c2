/**
 * Makes the config of a node from the options that a program has passed.
 *
 * A config file is used as it is. A config that is an object may leave out everything. What it
 * leaves out is chosen at the first start, or comes with the ticket, and must be the same at every
 * later start. So the whole config is written to `config.yaml` in the data directory, from which
 * the next start takes those keys. The `plasma` command can read that file too.
 */

import { randomBytes } from 'node:crypto'
import { existsSync, realpathSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { fileURLToPath } from 'node:url'
import { isMainThread } from 'node:worker_threads'
import { propertiesOf, valueAt } from '../../base/properties.ts'
import { checkListeners } from '../../net/swarm/listeners.ts'
import { readTextFile } from '../../node/config/document.ts'
import type { ConfigFormat } from '../../node/config/format.ts'
import {
  formatConfig,
  loadParsedConfig,
  type ParsedConfig,
  parseConfig,
} from '../../node/config/load.ts'
import { ConfigError } from '../../node/config/problem.ts'
import { readExpanded } from '../../node/config/sources.ts'
import { assignDeeply } from '../../node/configured-spec.ts'
import { withDirectoryErrors, writeAtomically } from '../../node/disk/data-directory.ts'
import { syncDirectory } from '../../node/disk/start-history.ts'
import { NodeError } from '../../node/error.ts'
import { machineNames } from '../../node/join/names.ts'
import { makeDirectory } from '../../node/os/directories.ts'
import { claimPort } from '../../node/os/ports.ts'
import { loadConfigFormat } from '../../node/service.ts'
import type { RuntimeConfig } from './config.ts'
import { services } from './services.ts'
import type { NodeLocation } from './types.ts'

const EXAMPLE = "startNode({ data: './data', actors: './actors.ts' })"
/** The first line of `config.yaml`. Existing files are recognized by it, so it must not change. */
const COMMENT = 'The program writes this file at each start. Change its call of startNode instead.'

/** The keys that identify a node, or that it gets from the cluster which it joins. */
const REMEMBERED = ['node', 'cluster', 'links', 'raft'] as const

/** The usual port of links. A node whose config names none takes it if it is free. */
const LINK_PORT = 24791

export type Values = Record<string, unknown>

export class Settings {
  readonly format: ConfigFormat<RuntimeConfig>
  /** The path of the config file, or undefined if the config is an object. */
  readonly file: string | undefined
  /** Whether the data directory had a `config.yaml` from an earlier start, join or restore. */
  readonly isSaved: boolean = false
  /** The options that the program has set explicitly. They take precedence over all others. */
  given: Values
  /** The keys that the first start has chosen, or that have come with the ticket. */
  #remembered: Values = {}

  /** Throws a `TypeError` or `NodeError` if an option is invalid. */
  static async of(options: NodeLocation): Promise<Settings> {
    return new Settings((await loadConfigFormat(services)) as ConfigFormat<RuntimeConfig>, options)
  }

  private constructor(format: ConfigFormat<RuntimeConfig>, options: NodeLocation) {
    const { config = {}, data, actors } = options
    const isFile = typeof config === 'string' || config instanceof URL
    this.format = format
    this.file = isFile ? pathOf('config', config) : undefined
    this.given = {
      ...(isFile ? {} : JSON.parse(JSON.stringify(config))),
      ...(data !== undefined && { data: pathOf('data', data) }),
      ...(actors !== undefined && { runtimeActors: pathOf('actors', actors) }),
    }
    if (isFile) return
    this.given.data = pathOf('data', this.given.data)
    this.given.runtimeActors = pathOf('actors', this.given.runtimeActors)
    if (!existsSync(this.#ownFile)) return
    const text = readTextFile(this.#ownFile, 'restore it')
    if (!text.startsWith(`# ${COMMENT}`))
      throw new NodeError(
        `${this.#ownFile} was not written by a node, which would overwrite it; set data to a new or empty directory, or if the file is this node's config, pass its path as config`,
      )
    this.isSaved = true
    this.#rememberSaved(text)
    this.#checkUnchanged('node', 'the node')
  }

  #rememberSaved(text: string): void {
    const saved = propertiesOf(readExpanded({ file: this.#ownFile, text, environment: {} }).values)
    for (const key of REMEMBERED) if (key in saved) this.#remembered[key] = saved[key]
  }

  /** Throws `NodeError` if the object has another name than the data directory. */
  #checkUnchanged(key: 'node' | 'cluster.name', owner: string): void {
    const [saved, given] = [valueAt(this.#remembered, key), valueAt(this.given, key)]
    if (saved === undefined || given === undefined || saved === given) return
    throw new NodeError(
      `${this.given.data} belongs to ${owner} ${saved}, which cannot be renamed to ${given}; keep that name, or use another data directory`,
    )
  }

  get #ownFile(): string {
    return join(String(this.given.data), 'config.yaml')
  }

  /** Reads and checks the config. Throws `ConfigError` or `NodeError`. */
  load(): ParsedConfig<RuntimeConfig> {
    const { format, file, given } = this
    const environment = process.env
    const sets = Object.entries(given).map(([key, value]) => `${key}=${value}`)
    const parsed =
      file === undefined
        ? this.#parseObject()
        : loadParsedConfig({ format, environment, sets, file })
    checkIsImportable(parsed.config.runtimeActors)
    return parsed
  }

  /** The object is checked as a text that the user never sees, so its line numbers are left out. */
  #parseObject(): ParsedConfig<RuntimeConfig> {
    const withoutLine = (location: string): string => location.replace(/^config:\d+$/, 'config')
    try {
      const source = { file: 'config', text: this.#text(this.#values), sets: [] }
      const parsed = parseConfig({ ...source, format: this.format, environment: process.env })
      const locate = (path: readonly PropertyKey[]) => withoutLine(parsed.merged.locate(path))
      return { ...parsed, merged: { ...parsed.merged, locate } }
    } catch (error) {
      if (!(error instanceof ConfigError)) throw error
      // By default, `cluster.nodes` is a copy of `node`, and so repeats its mistake.
      const isCopy =
        valueAt(this.given, 'cluster.nodes') === undefined &&
        error.problems.some(({ path }) => path === 'node')
      throw new ConfigError(
        error.problems
          .filter(({ path }) => !(isCopy && path.startsWith('cluster.nodes')))
          .map((problem) => ({ ...problem, location: withoutLine(problem.location) })),
      )
    }
  }

  /** Whether the program has supplied the cluster's secret, in a file or in its object. */
  get namesSecret(): boolean {
    return this.file !== undefined || valueAt(this.given, 'cluster.secret') !== undefined
  }

  /**
   * Chooses what an object leaves out, as for a new cluster of one. `first` has values that the
   * caller knows better. It changes nothing for a config file, and keeps what was chosen before.
   */
  async chooseDefaults(first: Values = {}): Promise<void> {
    if (this.file !== undefined) return
    const known = merged(first, this.#values)
    const node = known.node ?? machineNames()[0]
    const host = String(valueAt(known, 'links.host') ?? '0.0.0.0')
    const port = valueAt(known, 'links.port') ?? (await freeLinkPort(host))
    const cluster = { name: 'plasma', secret: randomBytes(24).toString('base64url'), nodes: [node] }
    this.#remembered = merged({ node, cluster, links: { host, port } }, first, this.#remembered)
  }

  /**
   * Replaces the object, or reads the file again, and returns the new config. Throws `ConfigError`,
   * `NodeError` or a `TypeError`, and then changes nothing.
   */
  change(config: object | undefined): RuntimeConfig {
    const { given } = this
    if (config !== undefined && this.file !== undefined)
      throw new TypeError(
        `this node's config is ${this.file}; edit it, and call reload() without an argument`,
      )
    if (config !== undefined && Object.prototype.toString.call(config) !== '[object Object]')
      throw new TypeError(
        "reload takes the new config as an object, as in { log: { level: 'info' } }",
      )
    const { data, runtimeActors } = given
    if (config !== undefined)
      this.given = { ...JSON.parse(JSON.stringify(config)), data, runtimeActors }
    try {
      this.#checkUnchanged('node', 'the node')
      this.#checkUnchanged('cluster.name', 'the cluster')
      this.save()
      return this.load().config
    } catch (error) {
      this.given = given
      throw error
    }
  }

  /** Replaces remembered keys. An option that the program has set still takes precedence. */
  remember(values: Values): void {
    this.#remembered = merged(this.#remembered, values)
  }

  /** Writes `config.yaml` durably, unless the config is a file. Throws `NodeError`. */
  save(): void {
    if (this.file !== undefined) return
    const data = String(this.given.data)
    const { config } = this.load()
    // The file is in another directory than the one at which the object's relative paths start.
    const backup = config.backup.directory && { backup: { directory: config.backup.directory } }
    const text = this.#text(merged(this.#values, { data: '.', join: undefined, ...backup }))
    withDirectoryErrors(data, () => {
      makeDirectory(data)
      writeAtomically(this.#ownFile, text)
      syncDirectory(data)
    })
    // Otherwise a reload that leaves out a key, such as the secret, would save an earlier value.
    this.#rememberSaved(text)
  }

  get #values(): Values {
    return merged({ log: { level: 'warn' } }, this.#remembered, this.given)
  }

  #text(values: Values): string {
    return formatConfig(this.format, COMMENT, values, [])
  }
}

/** Merges objects at all depths. Later values take precedence. */
function merged(...layers: readonly Values[]): Values {
  const result: Values = {}
  for (const layer of layers) assignDeeply(result, structuredClone(layer))
  return result
}

async function freeLinkPort(host: string): Promise<number> {
  for (let port = LINK_PORT, tries = 0; tries < 10; tries++) {
    if ((await checkListeners({ host, port, tcp: true })) === undefined) return port
    port = await claimPort('links', host, 0)
  }
  throw new NodeError(`links: no port is free on ${host}; check links.host, or set links.port`)
}

/** Returns an absolute path. Throws a `TypeError` that names the option. */
export function pathOf(option: string, value: unknown, example = EXAMPLE): string {
  if (value instanceof URL || String(value).startsWith('file:')) return fileURLToPath(String(value))
  if (typeof value === 'string' && value !== '') return resolve(value)
  throw new TypeError(`${option} must be a path or a file URL, as in ${example}`)
}

/** A module that awaits its own import would hang, and each worker would start another node. */
function checkIsImportable(path: string): void {
  const main = process.argv[1] ?? ''
  const isMain = existsSync(path) && existsSync(main) && realpathSync(main) === realpathSync(path)
  if (isMainThread && !isMain) return
  throw new NodeError(
    `every thread imports ${path}, so call startNode from another file, and only on the main thread`,
  )
}
