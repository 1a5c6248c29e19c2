/** Reads the version from package.json. */

import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { PACKAGE } from '../config/own-files.ts'

export function versionOfPackage(): string {
  const manifest = readFileSync(join(PACKAGE, 'package.json'), 'utf8')
  return (JSON.parse(manifest) as { version: string }).version
}
