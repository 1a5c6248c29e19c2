/** Writes output files with owner-only permissions, because they contain stored data. */

import { once } from 'node:events'
import { createWriteStream, fchmodSync, fstatSync, lstatSync, type WriteStream } from 'node:fs'
import { rename, rm } from 'node:fs/promises'
import { pipeline } from 'node:stream/promises'

/**
 * Writes a file that only its owner can read. If `content` throws, an existing file is kept and no partial one is
 * left. A device, pipe or symbolic link is written in place.
 */
export async function writePrivateFile(
  path: string,
  content: AsyncIterable<string>,
): Promise<void> {
  const isFile = lstatSync(path, { throwIfNoEntry: false })?.isFile() ?? true
  const outputPath = isFile ? `${path}.${process.pid}.part` : path
  const stream = createPrivateWriteStream(outputPath)
  await once(stream, 'ready')
  try {
    await pipeline(content, stream)
    if (isFile) await rename(outputPath, path)
  } finally {
    if (isFile) await rm(outputPath, { force: true })
  }
}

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
