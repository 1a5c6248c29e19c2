/**
 * Runs a command with a client: connection flags, authentication, error reporting and exit codes.
 */

import type { Command } from 'commander'
import { deepCopy } from '../base/deep-copy.ts'
import { stringifyJson } from '../base/json.ts'
import { type ConnectOptions, connect, type PlasmaClient } from '../client/connect.ts'
import { CallFailed } from '../client/failure.ts'
import { ActorError, type ActorFailureCode } from '../client/index.ts'
import { credentialsOf, userOf } from './auth/credentials.ts'
import { renewedTokenOf } from './auth/token.ts'
import { withEndpointsHint } from './endpoints-hint.ts'
import {
  type ConnectionFlags,
  parseEndpoints,
  withConnectionFlags,
  withUserFlags,
} from './flags.ts'
import { EXIT, escapeBytes, jsonOf, Output, outputOf } from './output.ts'

export interface ClusterFlags extends ConnectionFlags {
  readonly json?: boolean
}

/** What `withSession` passes to a command. */
export interface Session<Flags extends ClusterFlags = ClusterFlags> {
  readonly client: PlasmaClient
  /**
   * Prints the command's results. It prints JSON if `--json` is given or standard output is not a
   * terminal.
   */
  readonly out: Output
  readonly flags: Flags
}

/**
 * Adds `--endpoints`, `--json`, and the flags for tokens, users and TLS. Subcommands inherit them.
 */
export function withClusterFlags(command: Command): Command {
  return withUserFlags(withConnectionFlags(command)).option('--json', 'print JSON')
}

/** Adds a subcommand that has the flags of `withClusterFlags`. */
export const clusterCommand = (parent: Command, usage: string, description: string): Command =>
  withClusterFlags(parent.command(usage).description(description))

/** The endpoints and credentials that the flags of `withClusterFlags` or the saved login select. */
export async function connectOptionsOf(given: ConnectionFlags): Promise<ConnectOptions> {
  const flags = deepCopy(given)
  const user = await userOf(flags)
  const token = user === undefined ? await renewedTokenOf(flags) : undefined
  return { endpoints: parseEndpoints(flags), tls: credentialsOf(flags), token, user }
}

/**
 * Wraps a command as a commander action with a client, which it closes afterwards. `CallFailed` and
 * `ActorError` are printed without a stack trace, and set the exit code.
 */
export const withSession =
  <Flags extends ClusterFlags>(
    run: (session: Session<Flags>, flags: Flags, ...args: string[]) => Promise<void>,
    optionsOf: (flags: Flags) => Promise<ConnectOptions> = connectOptionsOf,
  ) =>
  async (...args: unknown[]): Promise<void> => {
    const flags = (args.at(-1) as Command).optsWithGlobals<Flags>()
    const out = outputOf(flags)
    await reportFailures(flags, async () => {
      const client = connect(await optionsOf(flags))
      try {
        await run({ client, out, flags }, flags, ...(args.slice(0, -2) as string[]))
      } finally {
        client.close()
      }
    })
  }

/** Other codes are rejections. */
const EXIT_CODES: Partial<Record<ActorFailureCode, number>> = {
  threw: EXIT.mismatch,
  'key-reused': EXIT.mismatch,
  'fell-behind': EXIT.notFound,
  undetermined: EXIT.undetermined,
  unavailable: EXIT.unavailable,
  overloaded: EXIT.unavailable,
}

export const exitCodeOf = ({ code }: ActorError): number => EXIT_CODES[code] ?? EXIT.refused

/** Reports a failed request with a message and an exit code. */
export async function reportFailures(flags: ClusterFlags, run: () => Promise<void>): Promise<void> {
  try {
    await run()
  } catch (error) {
    if (error instanceof ActorError) {
      printActorError(flags, error)
      process.exitCode = exitCodeOf(error)
    } else if (error instanceof CallFailed) {
      const text = withEndpointsHint(error.message)
      const reason = error.codeName.toLowerCase()
      console.error(flags.json ? jsonOf({ error: { reason, text } }) : `plasma: ${text}`)
      process.exitCode = error.outcome === 'refused' ? EXIT.refused : EXIT.unavailable
    } else throw error
  }
}

/** Errors are text even in a pipe, since people read them, unless `--json` is given. */
export function printActorError(
  { json }: ClusterFlags,
  { code, message: plain, thrown, callId }: ActorError,
): void {
  const message = thrown ? plain : withEndpointsHint(plain)
  if (json) {
    const { message: _, ...exception } = thrown ?? {}
    console.error(jsonOf({ error: { reason: code, text: message, ...exception, callId } }))
    return
  }
  const data = thrown?.data === undefined ? '' : `\ndata: ${stringifyJson(thrown.data)}`
  const verb = thrown?.code ? `refused with ${thrown.code}` : `threw ${thrown?.name}`
  const text = thrown ? `the handler ${verb}: ${message}${data}` : message
  for (const line of text.split('\n')) console.error(`plasma: ${escapeBytes(Buffer.from(line))}`)
}

export interface ChangeFlags extends ClusterFlags {
  readonly reason?: string
}

export const withChangeFlags = (command: Command): Command =>
  command.option('--reason <text>', 'reason to record in the audit log')

/** For the administrative commands: like `withSession`, but prints JSON only with `--json`. */
export const withAdminSession = <Flags extends ClusterFlags>(
  run: (session: Session, flags: Flags, ...args: string[]) => Promise<void>,
  optionsOf?: (flags: Flags) => Promise<ConnectOptions>,
) =>
  withSession<Flags>(
    (session, flags, ...args) =>
      run({ ...session, out: new Output(flags.json === true) }, flags, ...args),
    optionsOf,
  )
