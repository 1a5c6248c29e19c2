/**
 * Paths of the executables under test. `npm test` uses the built package; a test file run directly
 * uses the sources.
 */

import { writeFileSync } from 'node:fs'
import { join } from 'node:path'

/** Environment variable: the directory of the built package. */
export const BUILT = 'PLASMA_BUILT'

/** Environment variable: `shards` for the nodes of tests that do not set it. The default is 0. */
export const DEFAULT_SHARDS = 'PLASMA_TEST_SHARDS'
/** Environment variable: a file to create when that default is used, so the runner can vary it. */
export const DEFAULT_SHARDS_MARKER = 'PLASMA_TEST_SHARDS_MARKER'

const PACKAGE = process.env[BUILT] ?? join(import.meta.dirname, '../..')

export const PLASMA: string = join(PACKAGE, 'bin/plasma.js')
export const FLAREDB: string = join(PACKAGE, 'bin/flaredb.js')

/**
 * Returns the `shards` setting for a test that does not choose one, and records that the default
 * was used.
 */
export function defaultShards(): string {
  const marker = process.env[DEFAULT_SHARDS_MARKER]
  if (marker !== undefined) writeFileSync(marker, '')
  return `shards=${process.env[DEFAULT_SHARDS] ?? 0}`
}
