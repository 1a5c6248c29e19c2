/** Locates other programs. */

import { accessSync, constants, statSync } from 'node:fs'
import { delimiter, resolve } from 'node:path'

/** The absolute path of an executable file, or undefined. A name without a slash is searched on PATH. */
export function findProgram(name: string): string | undefined {
  const directories = name.includes('/') ? ['.'] : (process.env.PATH ?? '').split(delimiter)
  return directories
    .filter((directory) => directory !== '')
    .map((directory) => resolve(directory, name))
    .find(isExecutable)
}

function isExecutable(path: string): boolean {
  try {
    accessSync(path, constants.X_OK)
    return statSync(path).isFile()
  } catch {
    return false
  }
}
