/**
 * Loads, validates and writes a node config. A `ConfigError` lists each problem with its location and a
 * fix. Precedence, lowest first: defaults, file, environment, `--set`.
 */

import { dirname, resolve } from 'node:path'
import { Document, visit } from 'yaml'
import { appActorsFile } from './apps.ts'
import { readTextFile } from './document.ts'
import { ConfigError, type Violation } from './problem.ts'
import { findViolations } from './rules.ts'
import { configSchema, type NodeConfig } from './schema.ts'
import { type ConfigSources, type Environment, type MergedConfig, mergeSources } from './sources.ts'
import { readTlsFiles } from './tls-files.ts'
import { validate } from './validate.ts'

export interface LoadOptions {
  readonly file: string
  readonly environment: Environment
  readonly sets: readonly string[]
  readonly skipsTlsFiles?: boolean
}

/** Also validates the TLS files. Paths in the result are absolute. */
export const loadConfig = (options: LoadOptions): NodeConfig => loadParsedConfig(options).config

/** Like `loadConfig`, but also tells where each value came from. */
export function loadParsedConfig({
  file,
  environment,
  sets,
  skipsTlsFiles,
}: LoadOptions): ParsedConfig {
  const { config, merged } = parseConfig({
    file,
    text: readTextFile(file, 'create one with `plasma init`'),
    environment,
    sets,
  })
  if (config.tls !== undefined && !skipsTlsFiles)
    throwIfInvalid(readTlsFiles(config.tls).problems, merged)
  return { config, merged }
}

/** Validates config text without reading any file. */
export const checkConfig = (sources: ConfigSources): NodeConfig => parseConfig(sources).config

export interface ParsedConfig {
  readonly config: NodeConfig
  readonly merged: MergedConfig
}

function parseConfig(sources: ConfigSources): ParsedConfig {
  const merged = mergeSources(sources)
  const parsed = validate(configSchema, merged)
  throwIfInvalid(findViolations(parsed), merged)
  return { config: withAbsolutePaths(parsed, dirname(sources.file)), merged }
}

export function throwIfInvalid(violations: readonly Violation[], merged: MergedConfig): void {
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
  const actors = config.actors.map((file) => appActorsFile(file) ?? resolve(directory, file))
  const backups = config.backup.directory
  const backup = { ...config.backup, ...(backups && { directory: resolve(directory, backups) }) }
  if (backup.s3?.secretAccessKeyFile !== undefined)
    backup.s3 = {
      ...backup.s3,
      secretAccessKeyFile: resolve(directory, backup.s3.secretAccessKeyFile),
    }
  const { ticketFile } = config.join
  const join = { ...config.join, ...(ticketFile && { ticketFile: resolve(directory, ticketFile) }) }
  if (config.tls === undefined) return { ...config, data, actors, backup, join }
  const { cert, key, ca, clientAuth, issuerCert, issuerKey } = config.tls
  const tls = {
    cert: resolve(directory, cert),
    key: resolve(directory, key),
    ca: ca === undefined ? undefined : resolve(directory, ca),
    clientAuth,
    ...(issuerCert !== undefined && { issuerCert: resolve(directory, issuerCert) }),
    ...(issuerKey !== undefined && { issuerKey: resolve(directory, issuerKey) }),
  }
  return { ...config, data, actors, backup, join, tls }
}

/** YAML for `values` after the `key=value` overrides in `sets`. Throws `ConfigError` for an unknown key. */
export function formatConfig(comment: string, values: object, sets: readonly string[]): string {
  const text = toYaml(values, comment)
  return toYaml(mergeSources({ file: 'config', text, environment: {}, sets }).values, comment)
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
