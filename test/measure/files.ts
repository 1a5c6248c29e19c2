/** The files of the repository. Paths are relative to it. */

import { createHash } from 'node:crypto'
import { globSync, readFileSync } from 'node:fs'
import { join } from 'node:path'

export const ROOT: string = join(import.meta.dirname, '../..')

export const filesIn = (...patterns: string[]): string[] => globSync(patterns, { cwd: ROOT }).sort()

export const readSource = (file: string): string => readFileSync(join(ROOT, file), 'utf8')

/** The modules that `paths` name, as files or as directories, without generated code and tests. */
export const modulesIn = (paths: readonly string[]): string[] =>
  filesIn(...paths.map((path) => (path.endsWith('.ts') ? path : join(path, '**/*.ts')))).filter(
    (file) => !/^src\/rpc\/proto\/|\.(test|d)\.ts$/.test(file),
  )

export function digestOf(...files: string[]): string {
  const digest = createHash('sha256')
  for (const file of files) digest.update(readSource(file))
  return digest.digest('hex').slice(0, 12)
}
