/** Shared by the actor commands: connection setup, error reporting and exit codes. */

import type { Command } from 'commander'
import { ActorError, type ActorFailureCode, type Actors, connect } from '../../client/index.ts'
import { NodeError } from '../../node/error.ts'
import { credentialsOf } from '../credentials.ts'
import {
  type ConnectionFlags,
  MAX_TIMEOUT_SECONDS,
  parseDurationMs,
  parseEndpoints,
} from '../flags.ts'
import { EXIT, jsonOf, Output } from '../output.ts'
import { renewedTokenOf } from '../token.ts'

interface Options extends ConnectionFlags {
  readonly timeout: string
  readonly json?: boolean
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

/** Other codes are rejections. */
const EXIT_CODES: Partial<Record<ActorFailureCode, number>> = {
  threw: EXIT.mismatch,
  undetermined: EXIT.undetermined,
  unavailable: EXIT.unavailable,
  overloaded: EXIT.unavailable,
}

/** Wraps a command as a commander action. The command returns its exit code. */
export const withSession =
  (run: (session: Session, ...args: string[]) => Promise<number>) =>
  async (...actionArgs: unknown[]): Promise<void> => {
    const options = (actionArgs.at(-1) as Command).optsWithGlobals<Options>()
    const out = new Output(options.json === true || !process.stdout.isTTY, false)
    const client = connect({
      endpoints: parseEndpoints(options),
      token: await renewedTokenOf(options),
      timeoutMs: parseDurationMs('--timeout', options.timeout, MAX_TIMEOUT_SECONDS),
      tls: credentialsOf(options),
    })
    try {
      const args = actionArgs.slice(0, -2) as string[]
      process.exitCode = await run({ actors: client.actors, out, options }, ...args)
    } catch (error) {
      if (!(error instanceof ActorError || error instanceof NodeError)) throw error
      const failure = error instanceof ActorError ? error : new ActorError('invalid', error.message)
      printError({ out, options }, failure)
      process.exitCode = EXIT_CODES[failure.code] ?? EXIT.refused
    } finally {
      client.close()
    }
  }

/** Errors are text even in a pipe, since people read them, unless `--json` is given. */
export function printError(
  { out, options }: Pick<Session, 'out' | 'options'>,
  { code, message, thrown, callId }: ActorError,
): void {
  if (options.json) {
    console.error(jsonOf({ error: { reason: code, text: message, name: thrown?.name, callId } }))
    return
  }
  const text = thrown ? `the handler threw ${thrown.name}: ${message}` : message
  for (const line of text.split('\n')) console.error(`plasma: ${out.format(Buffer.from(line))}`)
  if (callId === undefined) return
  console.error(`plasma: to apply it once, repeat the command with --call-id ${callId}`)
}
