/**
 * The place where a node keeps its scheduled backups: a directory, or a folder in S3-compatible
 * storage.
 */

import type { Bytes } from '../../base/bytes.ts'
import type { SavedBackup } from './file.ts'

export interface BackupDestination {
  /** Returns the path or URL of a backup, for messages. */
  locate(name: string): string
  /** Returns the names of all files, including those of other nodes. */
  list(): Promise<string[]>
  /** Yields the bytes of a file as they are stored, which may be encrypted. */
  read(name: string): AsyncIterable<Bytes>
  remove(name: string): Promise<void>
  /**
   * Makes the destination ready for a backup. Returns whether an upload of this node had been
   * interrupted.
   */
  prepare(): Promise<boolean>
  /**
   * Saves the backup that `take` yields. It appears under `name` only if it is whole, verified and
   * free of defects, and `onStored` has then been called with all its stored bytes, in order. One
   * with defects gets `INCOMPLETE_SUFFIX` appended to its name.
   */
  save(
    name: string,
    take: () => AsyncIterable<Bytes>,
    onStored: (bytes: Bytes) => void,
  ): Promise<SavedBackup>
}
