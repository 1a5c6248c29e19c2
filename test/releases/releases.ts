/** The releases whose data is kept here. `npm run release:record` adds the current one. */

import { globSync, readFileSync } from 'node:fs'
import { dirname, join } from 'node:path'

export interface Release {
  readonly release: string
  readonly clusterVersion: number
  /** Of the administrator in its data. */
  readonly apiKey: string
  /** Holds `data.tar.gz`, `cluster.backup` and `proto.binpb.gz`. */
  readonly directory: string
}

export const RELEASES: readonly Release[] = globSync(
  join(import.meta.dirname, '*/release.json'),
).map((file) => ({ ...JSON.parse(readFileSync(file, 'utf8')), directory: dirname(file) }))

/** The writes to each service in a release's data. */
export const RECORDED_WRITES = 20
