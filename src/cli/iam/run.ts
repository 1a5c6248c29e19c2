/** Shared by the IAM commands: connection flags, authentication and error reporting. */

import type { Command } from 'commander'
import { type ConnectOptions, connect, type PlasmaClient } from '../../client/connect.ts'
import { CallFailed } from '../../client/failure.ts'
import { credentialsOf } from '../credentials.ts'
import {
  type ConnectionFlags,
  parseEndpoints,
  withConnectionFlags,
  withUserFlags,
} from '../flags.ts'
import { EXIT, Output } from '../output.ts'
import { renewedTokenOf } from '../token.ts'
import { userOf } from '../user.ts'

export interface ClusterFlags extends ConnectionFlags {
  readonly json?: boolean
}

export interface IamSession {
  readonly client: PlasmaClient
  readonly out: Output
  readonly flags: ClusterFlags
}

export function withClusterFlags(command: Command): Command {
  return withUserFlags(withConnectionFlags(command)).option('--json', 'print JSON')
}

/** The endpoints and credentials that the flags of `withClusterFlags` select. */
export async function connectOptionsOf(flags: ConnectionFlags): Promise<ConnectOptions> {
  const user = await userOf(flags)
  const token = user === undefined ? await renewedTokenOf(flags) : undefined
  return { endpoints: parseEndpoints(flags), tls: credentialsOf(flags), token, user }
}

export interface ChangeFlags extends ClusterFlags {
  readonly reason?: string
}

export const withChangeFlags = (command: Command): Command =>
  command.option('--reason <text>', 'reason to record in the audit log')

type Run<Flags> = (session: IamSession, flags: Flags, ...args: string[]) => Promise<void>

/** Wraps a command as a commander action with an authenticated client. */
export const withIamSession =
  <Flags extends ClusterFlags>(run: Run<Flags>) =>
  async (...args: unknown[]): Promise<void> => {
    const command = args.at(-1) as Command
    const flags = command.optsWithGlobals<Flags>()
    const out = new Output(flags.json === true, false)
    await reportFailures(out, async () => {
      const client = connect(await connectOptionsOf(flags))
      try {
        await run({ client, out, flags }, flags, ...(args.slice(0, -2) as string[]))
      } finally {
        client.close()
      }
    })
  }

/** Reports a failed request as one line and an exit code. */
export async function reportFailures(out: Output, run: () => Promise<void>): Promise<void> {
  try {
    await run()
  } catch (error) {
    if (!(error instanceof CallFailed)) throw error
    const { message: text, codeName } = error
    if (out.json) out.error(codeName.toLowerCase(), text)
    else console.error(`plasma: ${text}`)
    process.exitCode = error.outcome === 'refused' ? EXIT.refused : EXIT.unavailable
  }
}
