/** What the subcommands of `plasma actor` share. */

import { ActorError, type Actors } from '../../client/index.ts'
import { NodeError } from '../../node/error.ts'
import { MAX_TIMEOUT_SECONDS, parseDurationMs } from '../flags.ts'
import type { Output } from '../output.ts'
import {
  type ClusterFlags,
  connectOptionsOf,
  exitCodeOf,
  printActorError,
  withSession,
} from '../session.ts'

/** A terminal gets a table, which is built in memory. */
export const TERMINAL_LIMIT = 100

interface Options extends ClusterFlags {
  readonly timeout: string
  readonly callId?: string
  readonly idempotencyKey?: string
  readonly all?: boolean
  readonly prefix?: string
  readonly after?: string
  readonly limit?: string
  readonly collection?: string
}

export interface Session {
  readonly actors: Actors
  readonly out: Output
  readonly options: Options
}

/** Wraps a command as a commander action. The command returns its exit code. */
export const withActors = <Args extends unknown[]>(
  run: (session: Session, ...args: Args) => Promise<number>,
) =>
  withSession<Options>(
    async ({ client, out }, options, ...args) => {
      try {
        process.exitCode = await run({ actors: client.actors, out, options }, ...(args as Args))
      } catch (error) {
        if (error instanceof NodeError) throw new ActorError('invalid', error.message)
        if (!(error instanceof ActorError) || error.callId === undefined || options.json)
          throw error
        printActorError(options, error)
        console.error(`plasma: to apply it once, repeat the command with --call-id ${error.callId}`)
        process.exitCode = exitCodeOf(error)
      }
    },
    async (options) => ({
      timeoutMs: parseDurationMs('--timeout', options.timeout, MAX_TIMEOUT_SECONDS),
      ...(await connectOptionsOf(options)),
    }),
  )

/** Reads accept any kind, since its actors outlive its code. If they find none, it may be misspelled. */
export async function checkLoaded({ actors }: Session, kind: string): Promise<void> {
  const loaded = (await actors.kinds()).map((each) => each.kind)
  if (loaded.includes(kind)) return
  throw new ActorError(
    'not-found',
    `there is no kind ${kind}; loaded: ${loaded.join(', ') || 'none'}`,
  )
}

/** Prints nothing if there are no rows. */
export function printTable(
  out: Output,
  titles: readonly string[],
  rows: readonly string[][],
): void {
  if (rows.length === 0) return
  out.table(
    titles,
    rows.map((row) => row.map((cell) => out.format(Buffer.from(cell)))),
  )
}

export const timeOf = (ms: number): string => new Date(ms).toJSON() ?? String(ms)
