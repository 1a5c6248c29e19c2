/**
 * A problem that the operator can fix, and that stops a node or an offline command. The message is
 * one line that says what failed, where, and how to fix it.
 */

import type { Log } from '../base/ports.ts'

export class NodeError extends Error {
  override readonly name = 'NodeError'
}

/** The exit code after an unrecoverable failure (EX_SOFTWARE). */
export const EXIT_FATAL = 70
/** The exit code for a problem that the operator can fix. */
export const EXIT_MISCONFIGURED = 1

export function logAndExit(log: Log, reason: string, code: number): never {
  log.error({ fatal: true }, reason)
  process.exit(code)
}
