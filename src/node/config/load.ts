/**
 * Loads, validates and writes a node config. A `ConfigError` lists each problem with its location
 * and a fix. Precedence, lowest first: defaults, file, environment, `--set`.
 */

import { dirname, resolve } from 'node:path'
import { Document, parse, visit } from 'yaml'
import { readTextFile, topLevelKeys } from './document.ts'
import type { ConfigFormat, NodeConfig } from './format.ts'
import { ConfigError, type Violation } from './problem.ts'
import { findViolations } from './rules.ts'
import { S3_FILE_KEYS } from './schema.ts'
import { type ConfigSources, type MergedConfig, mergeSources } from './sources.ts'
import { readTlsFiles } from './tls-files.ts'
import { validate } from './validate.ts'

export interface LoadOptions<Config extends NodeConfig = NodeConfig>
  extends Omit<ConfigSources<Config>, 'text'> {
  readonly skipsTlsFiles?: boolean
}

/** Also validates the TLS files. Paths in the result are absolute. */
export const loadConfig = <Config extends NodeConfig>(options: LoadOptions<Config>): Config =>
  loadParsedConfig(options).config

/** Like `loadConfig`, but also tells where each value came from. */
export function loadParsedConfig<Config extends NodeConfig>(
  options: LoadOptions<Config>,
): ParsedConfig<Config> {
  const text = readTextFile(options.file, 'create one with `plasma init`')
  const { config, merged } = parseConfig({ ...options, text })
  if (config.tls !== undefined && !options.skipsTlsFiles)
    throwIfInvalid(readTlsFiles(config.tls).problems, merged)
  return { config, merged }
}

/** Validates config text without reading any file. */
export const checkConfig = <Config extends NodeConfig>(sources: ConfigSources<Config>): Config =>
  parseConfig(sources).config

export interface ParsedConfig<Config extends NodeConfig = NodeConfig> {
  readonly config: Config
  readonly merged: MergedConfig
}

/** Like `checkConfig`, but also tells where each value came from. */
export function parseConfig<Config extends NodeConfig>(
  sources: ConfigSources<Config>,
): ParsedConfig<Config> {
  const { other } = sources.format
  const isOther = other?.configKey !== undefined && topLevelKeys(sources.text).has(other.configKey)
  const format = isOther ? (other as ConfigFormat<Config>) : sources.format
  const merged = mergeSources({ ...sources, format })
  const parsed = format.configOf(validate(format.schema, merged))
  throwIfInvalid(findViolations(parsed), merged)
  const directory = dirname(sources.file)
  const resolved = format.services.map((service) => service.withAbsolutePaths?.(parsed, directory))
  return { config: Object.assign(withAbsolutePaths(parsed, directory), ...resolved), merged }
}

function throwIfInvalid(violations: readonly Violation[], merged: MergedConfig): void {
  if (violations.length === 0) return
  throw new ConfigError(
    violations.map(({ path, message, fix }) => ({
      location: merged.locate(path),
      path: path.join('.'),
      message,
      fix,
    })),
  )
}

function withAbsolutePaths(config: NodeConfig, directory: string): NodeConfig {
  const data = resolve(directory, config.data)
  const backups = config.backup.directory
  const backup = { ...config.backup, ...(backups && { directory: resolve(directory, backups) }) }
  for (const key of S3_FILE_KEYS) {
    const file = backup.s3?.[key]
    if (backup.s3 && file) backup.s3 = { ...backup.s3, [key]: resolve(directory, file) }
  }
  const { ticketFile } = config.join
  const join = { ...config.join, ...(ticketFile && { ticketFile: resolve(directory, ticketFile) }) }
  if (config.tls === undefined) return { ...config, data, backup, join }
  const { cert, key, ca, clientAuth, issuerCert, issuerKey } = config.tls
  const tls = {
    cert: resolve(directory, cert),
    key: resolve(directory, key),
    ca: ca === undefined ? undefined : resolve(directory, ca),
    clientAuth,
    ...(issuerCert !== undefined && { issuerCert: resolve(directory, issuerCert) }),
    ...(issuerKey !== undefined && { issuerKey: resolve(directory, issuerKey) }),
  }
  return { ...config, data, backup, join, tls }
}

/**
 * YAML for `values` after the `key=value` overrides in `sets`. Throws `ConfigError` for an unknown
 * key.
 */
export function formatConfig(
  format: ConfigFormat,
  comment: string,
  values: object,
  sets: readonly string[],
): string {
  const text = toYaml(values, comment)
  return toYaml(
    mergeSources({ format, file: 'config', text, environment: {}, sets }).values,
    comment,
  )
}

/**
 * Returns the text of a generated config with the values of `--set`. Of its comments, only the
 * first line stays. Throws `ConfigError` for unknown keys.
 */
export function withSets(format: ConfigFormat, text: string, sets: readonly string[]): string {
  if (sets.length === 0) return text
  const comment = text.slice('# '.length, text.indexOf('\n'))
  return formatConfig(format, comment, parse(text), sets)
}

function toYaml(values: unknown, comment: string): string {
  const document = new Document(values, { aliasDuplicateObjects: false })
  document.commentBefore = ` ${comment}`
  visit(document, {
    Seq(_, list) {
      list.flow = true
    },
    Scalar(_, scalar) {
      // The loader would expand a variable. A default value is the only way to write a literal `$`.
      if (typeof scalar.value === 'string')
        scalar.value = scalar.value.replaceAll('$', () => DOLLAR)
    },
  })
  return document.toString({ lineWidth: 0 })
}

const DOLLAR = `\${PLASMA_DOLLAR:-$}`
