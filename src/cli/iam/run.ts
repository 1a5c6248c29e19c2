/** Shared by the IAM commands and the other administrative commands. */

import type { Command } from 'commander'
import { Output } from '../output.ts'
import { type ClusterFlags, type Session, withSession } from '../session.ts'

export interface ChangeFlags extends ClusterFlags {
  readonly reason?: string
}

export const withChangeFlags = (command: Command): Command =>
  command.option('--reason <text>', 'reason to record in the audit log')

/** Like `withSession`, but prints JSON only with `--json`. */
export const withIamSession = <Flags extends ClusterFlags>(
  run: (session: Session, flags: Flags, ...args: string[]) => Promise<void>,
) =>
  withSession<Flags>((session, flags, ...args) =>
    run({ ...session, out: new Output(flags.json === true) }, flags, ...args),
  )
