/** Writes the files that `plasma init` and `plasma cert` create. */

import {
  closeSync,
  existsSync,
  fchmodSync,
  fchownSync,
  fsyncSync,
  lchownSync,
  openSync,
  renameSync,
  rmSync,
  statSync,
  writeFileSync,
} from 'node:fs'
import { dirname } from 'node:path'
import { NodeError } from '../../node/error.ts'
import { makeDirectory } from '../../node/os/directories.ts'
import { foreignOwnerOf, type Owner } from '../../node/os/owners.ts'
import type { NewFile } from './certificates.ts'

/**
 * Returns the paths written. Fails without writing anything if one of them exists. What root writes
 * into another user's folder goes to that user, or a node could not read its new key.
 */
export function writeNewFiles(files: readonly NewFile[]): string[] {
  const existing = files.find(({ path }) => existsSync(path))
  if (existing !== undefined) {
    throw new NodeError(`${existing.path} already exists; remove it or choose another directory`)
  }
  for (const { path, text, secret, staysWithCreator } of files) {
    let descriptor: number | undefined
    try {
      const owner = staysWithCreator ? undefined : foreignOwnerOf(dirname(path))
      makeDirectoryFor(owner, dirname(path))
      descriptor = openSync(path, 'wx', secret ? 0o600 : 0o644)
      if (owner !== undefined) fchownSync(descriptor, owner.uid, owner.gid)
      writeFileSync(descriptor, text)
    } catch (error) {
      const { code } = error as NodeJS.ErrnoException
      throw new NodeError(`cannot write ${path} (${code}); choose another directory`)
    } finally {
      if (descriptor !== undefined) closeSync(descriptor)
    }
  }
  return files.map(({ path }) => path)
}

function makeDirectoryFor(owner: Owner | undefined, path: string): void {
  if (existsSync(path)) return
  makeDirectoryFor(owner, dirname(path))
  makeDirectory(path)
  if (owner !== undefined) lchownSync(path, owner.uid, owner.gid)
}

/**
 * Replaces a file atomically, and keeps its owner and mode, so that a node can still read what root
 * has renewed. The node's user may own the folder, so this writes through no link that could have
 * been planted there.
 */
export function replaceFile(path: string, text: string): void {
  const draft = `${path}.draft`
  let descriptor: number | undefined
  try {
    // A command that was killed may have left its draft, which can be a private key.
    rmSync(draft, { force: true })
    const { mode, uid, gid } = statSync(path)
    descriptor = openSync(draft, 'wx')
    if (process.getuid?.() === 0) fchownSync(descriptor, uid, gid)
    fchmodSync(descriptor, mode & 0o666)
    writeFileSync(descriptor, text)
    fsyncSync(descriptor)
    renameSync(draft, path)
  } catch (error) {
    if (descriptor !== undefined) rmSync(draft, { force: true })
    throw new NodeError(
      `cannot replace ${path} (${(error as NodeJS.ErrnoException).code}); check the permissions and the free space of its folder`,
    )
  } finally {
    if (descriptor !== undefined) closeSync(descriptor)
  }
}
