/**
 * The environment of a program that runs beside a cluster: its config file, its log and other
 * programs.
 */

import { accessSync, constants, statSync } from 'node:fs'
import { delimiter, dirname, resolve } from 'node:path'
import { z } from 'zod'
import { type Log, type LogLevel, NOOP_METER } from '../../base/ports.ts'
import type { ConnectOptions } from '../../client/connect.ts'
import { readTextFile } from '../../node/config/document.ts'
import { readExpanded } from '../../node/config/sources.ts'
import { validate } from '../../node/config/validate.ts'
import { openLogger } from '../../node/telemetry/logger.ts'
import { credentialsOf, readFlagFile } from '../auth/credentials.ts'
import { CommandError } from '../error.ts'

/**
 * Reads a YAML file, expands `$NAME` and `${NAME:-default}`, and validates it. The error lists each
 * problem with its line, for `reportError`. Paths are returned as written.
 */
export function loadConfigFile<T>(file: string, schema: z.ZodType<T>): T {
  const text = readTextFile(file)
  return validate(schema, readExpanded({ file, text, environment: process.env }))
}

/** How a program reaches the cluster. Files are relative to the config file. */
export interface ClusterSection {
  /** `host:port` of the nodes' client ports. */
  readonly endpoints: readonly string[]
  readonly cacert?: string | undefined
  readonly cert?: string | undefined
  readonly key?: string | undefined
  /** The path of a file that contains an API key. */
  readonly tokenFile?: string | undefined
}

const path = z.string({ error: 'must be a path' }).min(1, { error: 'must be a path' }).optional()
const error = 'must be a list of host:port, like [127.0.0.1:2379]'

/** The zod schema of the `cluster` section of a program's config file. */
export const clusterSection: z.ZodType<ClusterSection> = z.strictObject({
  endpoints: z
    .array(z.string({ error }).regex(/^.+:\d{1,5}$/, { error }), { error })
    .min(1, { error }),
  cacert: path,
  cert: path,
  key: path,
  tokenFile: path,
})

/**
 * Converts the `cluster` section of the config at `file` into options for `connect`, by reading the
 * TLS and token files that the section names. If a file is missing, throws an error that
 * `reportError` prints as a message.
 */
export function connectOptionsOfSection(section: ClusterSection, file: string): ConnectOptions {
  const [cacert, cert, key, tokenFile] = [
    section.cacert,
    section.cert,
    section.key,
    section.tokenFile,
  ].map((given) => given && resolve(dirname(file), given))
  const token = readFlagFile('cluster.tokenFile', tokenFile)?.trim()
  if (token !== undefined && !/^[!-~]+$/.test(token)) {
    throw new CommandError(
      `cluster.tokenFile ${tokenFile} must contain an API key and nothing else`,
    )
  }
  const tls = credentialsOf({ cacert, cert, key }, 'cluster.')
  return { endpoints: [...section.endpoints], tls, token }
}

/**
 * Logs JSON lines to standard output as a node does, with `name` in the field `node`. Call it once.
 * Logging never blocks and never throws. An `Error` belongs in the field `error`.
 */
export const openLog = (name: string, level: LogLevel = 'info'): Log =>
  openLogger({ level, node: name, meter: NOOP_METER })

/**
 * The absolute path of an executable file, or undefined. A name without a slash is searched on
 * PATH.
 */
export function findProgram(name: string): string | undefined {
  const directories = name.includes('/') ? ['.'] : (process.env.PATH ?? '').split(delimiter)
  return directories
    .filter((directory) => directory !== '')
    .map((directory) => resolve(directory, name))
    .find(isExecutable)
}

function isExecutable(path: string): boolean {
  try {
    accessSync(path, constants.X_OK)
    return statSync(path).isFile()
  } catch {
    return false
  }
}
