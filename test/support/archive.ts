/** Builds the archive for Linux from the working tree, without the slow parts of a release. */

import { cpSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { buildLibraries, buildProgram } from '../../build.ts'
import { ARCHIVE, ARCHIVE_ROOT, writeArchive } from '../../release-archive.ts'
import { copyServerPackages } from '../../release-tree.ts'

const ROOT = join(import.meta.dirname, '../..')

/** Returns the path of the archive, which is in `directory`. It has no docs and no declarations. */
export async function buildArchive(directory: string): Promise<string> {
  const root = join(directory, ARCHIVE_ROOT)
  for (const path of ['package.json', 'bin', 'contrib'])
    cpSync(join(ROOT, path), join(root, path), { recursive: true })
  await buildProgram(root)
  await buildLibraries(root)
  copyServerPackages(root)
  writeArchive(root, directory)
  rmSync(root, { recursive: true })
  return join(directory, ARCHIVE)
}
