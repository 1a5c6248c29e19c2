/** Detects the exit of the parent process, even by SIGKILL, through an inherited pipe. */

import { Socket } from 'node:net'

/** The environment variable that holds the pipe's file descriptor. */
export const PARENT_FD = 'PLASMA_PARENT_FD'

/** Does nothing if the process was started without the pipe. */
export function onParentExit(ended: () => void): void {
  const fd = Number(process.env[PARENT_FD])
  delete process.env[PARENT_FD]
  if (!Number.isInteger(fd) || fd < 3) return
  const pipe = new Socket({ fd, readable: true, writable: false })
  pipe.on('error', ended).on('close', ended).resume()
  // The pipe must not keep the process alive.
  pipe.unref()
}
