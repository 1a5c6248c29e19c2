/** Keeps scheduled backups in a directory. */

import { createReadStream } from 'node:fs'
import { readdir, rm, stat, statfs } from 'node:fs/promises'
import { join } from 'node:path'
import type { Bytes } from '../../base/bytes.ts'
import { NodeError } from '../error.ts'
import { makeDirectoryAsync } from '../os/directories.ts'
import type { BackupDestination } from './destination.ts'
import { INCOMPLETE_SUFFIX, saveBackupFile } from './file.ts'

export interface DirectoryOptions {
  readonly directory: string
  /** The public keys for which backups are encrypted. */
  readonly recipients: readonly string[]
  /**
   * If `directory` is on the disk of the node's data directory, a backup leaves `reservedBytes`
   * free.
   */
  readonly data: string
  reservedBytes(): number
}

export function directoryDestination(options: DirectoryOptions): BackupDestination {
  const { directory, recipients } = options
  const locate = (name: string) => join(directory, name)
  return {
    locate,
    list: () => readdir(directory),
    read: (name) => createReadStream(locate(name)),
    remove: (name) => rm(locate(name), { force: true }),
    async prepare() {
      await makeDirectoryAsync(directory, 0o700)
      return false
    },
    save(name, take, onStored) {
      const incompletePath = locate(name + INCOMPLETE_SUFFIX)
      return saveBackupFile(locate(name), whileSpaceLasts(take(), options), {
        overwrite: false,
        incompletePath,
        recipients,
        onStored,
      })
    },
  }
}

async function* whileSpaceLasts(
  source: AsyncIterable<Bytes>,
  { directory, data, reservedBytes }: DirectoryOptions,
): AsyncGenerator<Bytes> {
  const sharesDisk = (await stat(directory)).dev === (await stat(data)).dev
  for await (const bytes of source) {
    const disk = sharesDisk ? await statfs(directory) : undefined
    if (disk !== undefined && disk.bavail * disk.bsize < reservedBytes() + bytes.length) {
      throw new NodeError(
        `${directory} is on the node's disk, where a backup must leave ${reservedBytes()} bytes free; free some space, or use another disk`,
      )
    }
    yield bytes
  }
}
