/** Writes the files that `plasma init` and `plasma cert` create. */

import { existsSync, writeFileSync } from 'node:fs'
import { dirname } from 'node:path'
import { NodeError } from '../../node/error.ts'
import { makeDirectory } from '../../node/os/directories.ts'
import type { NewFile } from './certificates.ts'

/** Returns the paths written. Fails without writing anything if one of them exists. */
export function writeNewFiles(files: readonly NewFile[]): string[] {
  const existing = files.find(({ path }) => existsSync(path))
  if (existing !== undefined) {
    throw new NodeError(`${existing.path} already exists; remove it or choose another directory`)
  }
  for (const { path, text, secret } of files) {
    try {
      makeDirectory(dirname(path))
      writeFileSync(path, text, { mode: secret ? 0o600 : 0o644 })
    } catch (error) {
      const { code } = error as NodeJS.ErrnoException
      throw new NodeError(`cannot write ${path} (${code}); choose another directory`)
    }
  }
  return files.map(({ path }) => path)
}
