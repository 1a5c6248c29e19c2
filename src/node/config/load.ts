/**
 * Loads and validates a node config. A `ConfigError` lists each problem with its location and a
 * fix. Precedence, lowest first: defaults, file, environment, `--set`.
 */

import { dirname, resolve } from 'node:path'
import { readTextFile } from './document.ts'
import { ConfigError, type ConfigProblem, nearest, type Violation } from './problem.ts'
import { findViolations } from './rules.ts'
import { type ConfigInput, configSchema, keysBelow, type NodeConfig } from './schema.ts'
import { type ConfigSources, type Environment, type MergedConfig, mergeSources } from './sources.ts'
import { readTlsFiles } from './tls-files.ts'

export interface LoadOptions {
  readonly file: string
  readonly environment: Environment
  readonly sets: readonly string[]
}

/** Also validates the TLS files. Paths in the result are absolute. */
export const loadConfig = (options: LoadOptions): NodeConfig => loadParsedConfig(options).config

/** Like `loadConfig`, but also tells where each value came from. */
export function loadParsedConfig({ file, environment, sets }: LoadOptions): ParsedConfig {
  const { config, merged } = parseConfig({
    file,
    text: readTextFile(file, 'create one with `plasma init`'),
    environment,
    sets,
  })
  if (config.tls !== undefined) throwIfInvalid(readTlsFiles(config.tls).problems, merged)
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
  const parsed = configSchema.safeParse(merged.values, { reportInput: true })
  if (!parsed.success) {
    throw new ConfigError(parsed.error.issues.flatMap((issue) => toProblems(issue, merged)))
  }
  throwIfInvalid(findViolations(parsed.data), merged)
  const config = withAbsolutePaths(parsed.data, dirname(sources.file))
  // Only a worker thread can be stopped if a handler does not return.
  const needsWorker = config.actors.length > 0 && (merged.values as ConfigInput).shards !== 0
  return { config: needsWorker ? { ...config, shards: config.shards || 1 } : config, merged }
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
  const actors = config.actors.map((file) => resolve(directory, file))
  const backups = config.backup.directory
  const backup = { ...config.backup, ...(backups && { directory: resolve(directory, backups) }) }
  if (config.tls === undefined) return { ...config, data, actors, backup }
  const { cert, key, ca, clientAuth, issuerCert, issuerKey } = config.tls
  const tls = {
    cert: resolve(directory, cert),
    key: resolve(directory, key),
    ca: ca === undefined ? undefined : resolve(directory, ca),
    clientAuth,
    ...(issuerCert !== undefined && { issuerCert: resolve(directory, issuerCert) }),
    ...(issuerKey !== undefined && { issuerKey: resolve(directory, issuerKey) }),
  }
  return { ...config, data, actors, backup, tls }
}

interface Issue {
  readonly code: string
  readonly path: readonly PropertyKey[]
  readonly message: string
  readonly input?: unknown
  readonly keys?: readonly string[]
}

function toProblems(raw: unknown, merged: MergedConfig): ConfigProblem[] {
  const issue = raw as Issue
  if (issue.code === 'unrecognized_keys') {
    return (issue.keys ?? []).map((key) => unknownKey([...issue.path, key], merged))
  }
  const { path } = issue
  const childKeys = keysBelow(path)
  const location = merged.locate(path)
  const dottedPath = path.join('.')
  if (issue.input === undefined) {
    const fix = childKeys.length > 0 ? `set ${childKeys.join(', ')}` : 'add it'
    return [{ location, path: dottedPath, message: 'is missing', fix }]
  }
  if (childKeys.length > 0) {
    return [
      {
        location,
        path: dottedPath,
        message: 'must be a mapping',
        fix: `set ${childKeys.join(', ')}`,
      },
    ]
  }
  return [
    {
      location,
      path: dottedPath,
      message: `${issue.message}${formatValue(dottedPath, issue.input)}`,
    },
  ]
}

/** Formats the invalid value for a message. Secrets are never shown. */
function formatValue(path: string, value: unknown): string {
  return path.startsWith('cluster.secret') ? '' : `, not ${JSON.stringify(value)}`
}

function unknownKey(path: readonly PropertyKey[], merged: MergedConfig): ConfigProblem {
  const known = keysBelow(path.slice(0, -1))
  const suggestion = nearest(String(path.at(-1)), known)
  const fix =
    suggestion === undefined ? `valid keys: ${known.join(', ')}` : `did you mean ${suggestion}?`
  return { location: merged.locate(path), path: path.join('.'), message: 'unknown key', fix }
}
