/** Output files that hold stored data. */

import { createWriteStream, fchmodSync, fstatSync, type WriteStream } from 'node:fs'

/** Creates or truncates a file that only its owner can read. A device or pipe keeps its mode. */
export function createPrivateWriteStream(path: string): WriteStream {
  const stream = createWriteStream(path, { mode: 0o600 })
  // `mode` applies only to a new file. This runs before the first write.
  return stream.once('open', (fd) => {
    try {
      const stat = fstatSync(fd)
      if (stat.isFile() && (stat.mode & 0o077) !== 0) fchmodSync(fd, 0o600)
    } catch {
      // Another user's file, or a file system without modes.
    }
  })
}
