/** Shared by the actor commands: their flags, and how they report errors. */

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

interface Options extends ClusterFlags {
  readonly timeout: string
  readonly node?: string
  readonly callId?: string
  readonly prefix?: string
  readonly after?: string
  readonly limit?: string
}

export interface Session {
  readonly actors: Actors
  readonly out: Output
  readonly options: Options
}

/** Wraps a command as a commander action. The command returns its exit code. */
export const withActors = (run: (session: Session, ...args: string[]) => Promise<number>) =>
  withSession<Options>(
    async ({ client, out }, options, ...args) => {
      try {
        process.exitCode = await run({ actors: client.actors, out, options }, ...args)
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
