/** Runs other programs, without a shell. */

import { type ChildProcess, spawn } from 'node:child_process'

const MAX_OUTPUT_BYTES = 64 * 1024

/** The agent's own environment may hold credentials. */
export const ENVIRONMENT = { PATH: `${process.env.PATH ?? '/usr/bin'}:/usr/sbin`, LC_ALL: 'C' }

export interface Exit {
  readonly ok: boolean
  readonly output: string
  /** The text whose last line best explains a failure. */
  readonly reason: string
}

/**
 * Resolves when `child` has exited or could not be started. A pipe is closed after 64 KiB, so a
 * guest that makes QEMU print costs neither memory nor disk space. QEMU ignores the closed pipe.
 */
export function exitOf(child: ChildProcess): Promise<Exit> {
  let output = ''
  for (const pipe of [child.stdout, child.stderr]) {
    pipe?.setEncoding('utf8').on('data', (text: string) => {
      output += text
      if (Buffer.byteLength(output) > MAX_OUTPUT_BYTES) pipe.destroy()
    })
  }
  child.on('error', (error) => {
    output += `\n${error.message}`
  })
  return new Promise((resolve) => {
    child.on('close', (code, signal) => {
      const reason = signal === null ? output || `exit code ${code}` : `killed by ${signal}`
      resolve({ ok: code === 0, output, reason })
    })
  })
}

/** Returns the output. Settles only when the process is gone, even if `signal` aborts. */
export async function run(program: string, args: string[], signal: AbortSignal): Promise<string> {
  signal.throwIfAborted()
  const { ok, output, reason } = await exitOf(
    spawn(program, args, {
      env: ENVIRONMENT,
      stdio: ['ignore', 'pipe', 'pipe'],
      signal,
      killSignal: 'SIGKILL',
    }),
  )
  if (!ok) throw new Error(reason)
  return output
}
