/** Resolves `--user` and `--password`, which work as in etcdctl. */

import { createInterface } from 'node:readline/promises'
import { Writable } from 'node:stream'
import type { UserCredentials } from '../../client/password-login.ts'
import { NodeError } from '../../node/error.ts'

export interface UserFlags {
  /** `NAME[:PASSWORD]`, or only the name if `password` is set. */
  readonly user?: string | undefined
  readonly password?: string | undefined
}

/** By user name, so that a command with several connections asks once. */
const typedPasswords = new Map<string, string>()

/**
 * Returns undefined without a user. Asks for a missing password on the terminal, and throws
 * `NodeError` if there is none. `flag` is the option's name in errors.
 */
export async function userOf(
  { user, password }: UserFlags,
  flag = '--user',
): Promise<UserCredentials | undefined> {
  if (!user) return undefined
  if (password) return { name: user, password }
  const colon = user.indexOf(':')
  if (colon >= 0) return { name: user.slice(0, colon), password: user.slice(colon + 1) }
  if (!process.stdin.isTTY) {
    throw new NodeError(`${flag} ${user} has no password; use ${flag} NAME:PASSWORD`)
  }
  const typed = typedPasswords.get(user) ?? (await askPassword(`Password of ${user}: `))
  typedPasswords.set(user, typed)
  return { name: user, password: typed }
}

async function askPassword(prompt: string): Promise<string> {
  const silent = new Writable({ write: (_chunk, _encoding, done) => done() })
  const terminal = createInterface({ input: process.stdin, output: silent, terminal: true })
  process.stderr.write(prompt)
  // Ctrl-C and Ctrl-D close the interface.
  const closed = new Promise<undefined>((resolve) =>
    terminal.once('close', () => resolve(undefined)),
  )
  const answer = await Promise.race([terminal.question('').catch(() => undefined), closed])
  terminal.close()
  process.stderr.write('\n')
  if (answer === undefined) throw new NodeError('no password was entered')
  return answer
}
