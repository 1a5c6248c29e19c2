/** Sets up FlareDB namespaces. */

import { type FlareClient, FlareError, type Text } from '../../src/client/flaredb/index.ts'
import { retry } from '../cluster.ts'
import { expectCount } from './row.ts'

const TIMEOUT_SECONDS = 60
const MAX_SPLIT_KEYS = 200

/** Creates a namespace, and waits until it is split at the given keys, which must be in order. */
export async function createNamespace(
  { admin }: FlareClient,
  name: string,
  splitKeys: readonly Text[] = [],
): Promise<void> {
  await retry(TIMEOUT_SECONDS, () =>
    admin.createNamespace(name).catch((error) => {
      // An earlier attempt may have succeeded without a response.
      if (!(error instanceof FlareError && error.reason === 'exists')) throw error
    }),
  )
  /** Waits for `count` regions with leaders, and returns the ID of the last in key order. */
  const lastRegion = (count: number): Promise<bigint> =>
    retry(TIMEOUT_SECONDS, async () => {
      const regions = []
      for await (const region of admin.regions(name)) if (region.leader) regions.push(region)
      expectCount('regions', regions.length, count)
      return regions.find(({ endKey }) => endKey.length === 0)?.id as bigint
    })
  let region = await lastRegion(1)
  for (let done = 0; done < splitKeys.length; done += MAX_SPLIT_KEYS) {
    const keys = splitKeys.slice(done, done + MAX_SPLIT_KEYS)
    await retry(TIMEOUT_SECONDS, () => admin.split(region, keys))
    region = await lastRegion(1 + done + keys.length)
  }
}
