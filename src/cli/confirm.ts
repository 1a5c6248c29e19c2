/** Confirmation of a command that can lose data. */

import { createInterface } from 'node:readline/promises'
import { NodeError } from '../node/error.ts'

/** Asks on the terminal. Throws `NodeError` if there is none, or if the answer is not `yes`. */
export async function confirm(question: string): Promise<void> {
  if (!process.stdin.isTTY || !process.stdout.isTTY) {
    throw new NodeError('nothing was changed; run the command in a terminal, or confirm with --yes')
  }
  const terminal = createInterface({ input: process.stdin, output: process.stdout })
  // Ctrl-C and Ctrl-D close the interface.
  const closed = new Promise<string>((resolve) => terminal.once('close', () => resolve('')))
  const typed = terminal.question(`${question} Type yes to continue: `).catch(() => '')
  const answer = await Promise.race([typed, closed])
  terminal.close()
  if (answer.trim() !== 'yes') throw new NodeError('nothing was changed')
}
