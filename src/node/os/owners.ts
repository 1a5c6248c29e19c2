/**
 * Operators run commands as root, while a node usually runs as a user of its own, who cannot open
 * the private files that root creates. This finds out when that is the case.
 */

import { existsSync, statSync } from 'node:fs'
import { dirname, resolve } from 'node:path'
import { NodeError } from '../error.ts'

export interface Owner {
  readonly uid: number
  readonly gid: number
}

/**
 * Returns the owner of a directory, if this process runs as root and the owner is another user. For
 * a directory that does not exist yet, the nearest one above it counts.
 */
export function foreignOwnerOf(directory: string): Owner | undefined {
  if (process.geteuid?.() !== 0) return undefined
  let path = resolve(directory)
  while (!existsSync(path)) path = dirname(path)
  const { uid, gid } = statSync(path)
  return uid === 0 ? undefined : { uid, gid }
}

/** Throws `NodeError` if root is about to create a node's data in another user's directory. */
export function checkNoForeignOwner(directory: string): void {
  const owner = foreignOwnerOf(directory)
  if (owner === undefined) return
  throw new NodeError(
    `${directory} or the directory above it belongs to user ID ${owner.uid}, who could not open what root writes there; run this command as that user, or give the directory to root if the node runs as root`,
  )
}
