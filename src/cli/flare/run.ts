/**
 * Shared by all FlareDB commands: global options, connection setup, error reporting and exit codes.
 */

import { type Command, Option } from 'commander'
import colors from 'picocolors'
import {
  Conflict,
  connect,
  type FlareClient,
  FlareError,
  type Namespace,
  VersionMismatch,
} from '../../client/flare/index.ts'
import { NodeRefused } from '../../node/refused.ts'
import { credentialsOf, withCredentialFlags } from '../credentials.ts'
import { renewedTokenOf } from '../who.ts'
import { type ConnectionFlags, parseEndpoints, withTokenFlag } from '../who-flags.ts'
import { jsonOf, Output } from './output.ts'
import { AnyNamespace } from './place.ts'

/** See docs/cli.md. */
export const EXIT = {
  ok: 0,
  refused: 1,
  notFound: 2,
  mismatch: 3,
  undetermined: 4,
  unavailable: 5,
  damaged: 6,
}

/** Node's timers take at most 2^31 - 1 ms. */
const TIMEOUT_SECONDS_MAX = 2_000_000

export interface Session {
  readonly db: FlareClient
  /** The namespace selected by `--namespace`, as a strong namespace. */
  readonly namespace: Namespace
  /** The same namespace, for operations that work in either mode. */
  readonly keyspace: AnyNamespace
  readonly out: Output
  /** The options of the command and its parents. */
  readonly options: Readonly<Record<string, unknown>>
}

interface SharedOptions extends ConnectionFlags {
  readonly namespace: string
  readonly timeout: string
  readonly json?: boolean
  readonly hex?: boolean
}

/** Adds the global options, which may come before or after the subcommand. */
export function withSharedOptions(command: Command): Command {
  command
    .configureOutput({ outputError: (text, write) => write(formatUsageError(text)) })
    .addOption(
      new Option('-e, --endpoints <list>', 'comma-separated host:port endpoints')
        .env('PLASMA_ENDPOINTS')
        .default('127.0.0.1:2379'),
    )
    .option('-n, --namespace <name>', 'namespace to use', 'default')
    .option('--timeout <seconds>', 'timeout per request, including retries', '10')
    .option('--json', 'print JSON instead of tables')
    .option('--hex', 'read and print keys and values in hexadecimal')
  return withCredentialFlags(withTokenFlag(command))
}

/** With `--json`, formats usage errors like all other errors. */
function formatUsageError(text: string): string {
  if (!process.argv.includes('--json')) return text
  const message = text.trim().replace(/^error: /, '')
  return `${jsonOf({ error: { reason: 'invalid', text: message } })}\n`
}

type Run = (session: Session, ...args: string[]) => Promise<number | undefined>

/** Wraps a command as a commander action. The command returns its exit code. */
export const withSession =
  (run: Run) =>
  async (...given: unknown[]): Promise<void> => {
    const command = given.at(-1) as Command
    const options = command.optsWithGlobals<SharedOptions>()
    const out = new Output(options.json === true, options.hex === true)
    const db = connect({
      endpoints: parseEndpoints(options),
      token: await renewedTokenOf(options),
      timeoutMs: parseDurationMs('--timeout', options.timeout, TIMEOUT_SECONDS_MAX),
      sessions: false,
      tls: credentialsOf(options),
    })
    try {
      const namespace = db.namespace(options.namespace)
      const keyspace = new AnyNamespace(db, options.namespace)
      // Commander passes undefined for omitted optional arguments.
      const args = given.slice(0, -2) as string[]
      process.exitCode =
        (await run({ db, namespace, keyspace, out, options: { ...options } }, ...args)) ?? 0
    } catch (error) {
      process.exitCode = reportError(error, out)
    } finally {
      db.close()
    }
  }

/** Prints an expected error and returns its exit code. Rethrows any other error. */
function reportError(error: unknown, out: Output): number {
  if (error instanceof NodeRefused) {
    out.error('invalid', error.message)
    return EXIT.refused
  }
  if (!(error instanceof FlareError)) throw error
  out.error(error.reason, error.message)
  if (error instanceof Conflict || error instanceof VersionMismatch) return EXIT.mismatch
  switch (error.reason) {
    case 'undetermined':
      return EXIT.undetermined
    case 'unavailable':
    case 'failed':
      return EXIT.unavailable
    default:
      return EXIT.refused
  }
}

/** Parses a positive decimal number. */
export function parseNumber(name: string, text: string, max = Number.MAX_SAFE_INTEGER): number {
  const number = /^(\d+\.?\d*|\.\d+)(e[+-]?\d+)?$/i.test(text) ? Number(text) : 0
  if (number === 0) throw new NodeRefused(`${name} ${text} is not a positive number`)
  if (number > max) throw new NodeRefused(`${name} ${text} is too large; the maximum is ${max}`)
  return number
}

/** Parses a positive integer. */
export function parseCount(name: string, text: string, max?: number): number {
  const number = parseNumber(name, text, max)
  if (!Number.isInteger(number)) throw new NodeRefused(`${name} ${text} is not an integer`)
  return number
}

/** Parses seconds into milliseconds. The result is never 0, which would mean no limit. */
export const parseDurationMs = (name: string, text: string, maxSeconds?: number): number =>
  Math.max(1, Math.round(1000 * parseNumber(name, text, maxSeconds)))

export function parseUint64(name: string, text: string): bigint {
  if (!/^\d{1,20}$/.test(text)) throw new NodeRefused(`${name} ${text} is not an unsigned integer`)
  if (BigInt(text) >= 2n ** 64n) throw new NodeRefused(`${name} ${text} does not fit in 64 bits`)
  return BigInt(text)
}

const UNITS = ['', 'k', 'm', 'g', 't']

/** Parses a size such as 4096, 64MiB or 10G. Units are powers of 1024. */
export function parseSize(name: string, text: string): bigint {
  const [, digits, unit] = /^(\d{1,15})\s*([kmgt]?)(?:i?b)?$/i.exec(text) ?? []
  if (digits === undefined)
    throw new NodeRefused(`${name} ${text} is not a valid size, such as 10GiB`)
  return BigInt(digits) * 1024n ** BigInt(UNITS.indexOf(unit?.toLowerCase() ?? ''))
}

export const note = (text: string): void => console.error(colors.dim(text))
