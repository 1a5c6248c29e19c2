/** How every command of FlareDB runs: connected, its errors as one line, its end as an exit code. */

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
import { endpointsIn, type WhoFlags, withWhoFlag } from '../who-flags.ts'
import { jsonOf, Output } from './output.ts'
import { Place } from './place.ts'

/** The exit codes of docs/cli.md. */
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
  /** Of `--namespace`. */
  readonly namespace: Namespace
  /** The same, whichever mode it is of. */
  readonly place: Place
  readonly out: Output
  /** All options of the command and of those above it. */
  readonly options: Readonly<Record<string, unknown>>
}

interface SharedOptions extends WhoFlags {
  readonly namespace: string
  readonly timeout: string
  readonly json?: boolean
  readonly hex?: boolean
}

/** What every command of FlareDB understands; given before or behind the command's name. */
export function withSharedOptions(command: Command): Command {
  command
    .configureOutput({ outputError: (text, write) => write(asAsked(text)) })
    .addOption(
      new Option('-e, --endpoints <list>', 'host:port of nodes, commas between')
        .env('PLASMA_ENDPOINTS')
        .default('127.0.0.1:2379'),
    )
    .option('-n, --namespace <name>', 'the namespace', 'default')
    .option('--timeout <seconds>', 'how long a call may take with all its tries', '10')
    .option('--json', 'print JSON instead of tables')
    .option('--hex', 'keys and values are given and shown in hexadecimal')
  return withCredentialFlags(withWhoFlag(command))
}

/** What the command line itself is refused for, as its other errors. */
function asAsked(text: string): string {
  if (!process.argv.includes('--json')) return text
  const sentence = text.trim().replace(/^error: /, '')
  return `${jsonOf({ error: { reason: 'invalid', text: sentence } })}\n`
}

type Run = (session: Session, ...args: string[]) => Promise<number | undefined>

/** The action of a command; what it returns is its exit code. */
export const runs =
  (run: Run) =>
  async (...given: unknown[]): Promise<void> => {
    const command = given.at(-1) as Command
    const options = command.optsWithGlobals<SharedOptions>()
    const out = new Output(options.json === true, options.hex === true)
    const db = connect({
      endpoints: endpointsIn(options),
      token: await renewedTokenOf(options),
      timeoutMs: millisecondsOf('--timeout', options.timeout, TIMEOUT_SECONDS_MAX),
      sessions: false,
      tls: credentialsOf(options),
    })
    try {
      const namespace = db.namespace(options.namespace)
      const place = new Place(db, options.namespace)
      // Arguments may be left out; then commander gives undefined.
      const args = given.slice(0, -2) as string[]
      process.exitCode =
        (await run({ db, namespace, place, out, options: { ...options } }, ...args)) ?? 0
    } catch (error) {
      process.exitCode = explain(error, out)
    } finally {
      db.close()
    }
  }

/** Rethrows what is no answer of the cluster. */
function explain(error: unknown, out: Output): number {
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

/** A positive decimal number from the command line. */
export function numberOf(what: string, text: string, most = Number.MAX_SAFE_INTEGER): number {
  const number = /^(\d+\.?\d*|\.\d+)(e[+-]?\d+)?$/i.test(text) ? Number(text) : 0
  if (number === 0) throw new NodeRefused(`${what} ${text} is no number above 0`)
  if (number > most) throw new NodeRefused(`${what} ${text} is too large; ${most} at most`)
  return number
}

/** A positive integer from the command line. */
export function countOf(what: string, text: string, most?: number): number {
  const number = numberOf(what, text, most)
  if (!Number.isInteger(number)) throw new NodeRefused(`${what} ${text} is not an integer`)
  return number
}

/** Reads seconds. The result is never 0, which would mean no limit. */
export const millisecondsOf = (what: string, text: string, mostSeconds?: number): number =>
  Math.max(1, Math.round(1000 * numberOf(what, text, mostSeconds)))

export function wholeOf(what: string, text: string): bigint {
  if (!/^\d{1,20}$/.test(text)) throw new NodeRefused(`${what} ${text} is no whole number`)
  if (BigInt(text) >= 2n ** 64n) throw new NodeRefused(`${what} ${text} does not fit in 64 bits`)
  return BigInt(text)
}

const UNITS = ['', 'k', 'm', 'g', 't']

/** A size such as 4096, 64MiB or 10G: units are powers of 1024. */
export function bytesOf(what: string, text: string): bigint {
  const [, digits, unit] = /^(\d{1,15})\s*([kmgt]?)(?:i?b)?$/i.exec(text) ?? []
  if (digits === undefined) throw new NodeRefused(`${what} ${text} is no size, such as 10GiB`)
  return BigInt(digits) * 1024n ** BigInt(UNITS.indexOf(unit?.toLowerCase() ?? ''))
}

export const note = (text: string): void => console.error(colors.dim(text))
