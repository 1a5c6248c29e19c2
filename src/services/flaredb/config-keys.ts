/** FlareDB's keys in a node's config. */

import { z } from 'zod'
import { FLARE_OPTIONS } from '../../actors/flaredb/options.ts'
import type { ConfigWith } from '../../node/config/format.ts'
import { flag, integer, MIB, sized } from '../../node/config/values.ts'

const label = z.string().regex(/^[A-Za-z0-9._/-]{1,31}=[A-Za-z0-9._/-]{0,31}$/, {
  error: 'must be a name and a value, like zone=east-1',
})

const flare = z.strictObject({
  enabled: flag().default(true).describe('Enable FlareDB'),
  labels: z
    .array(label)
    .max(16, { error: 'may have at most 16 labels' })
    // A value from the environment, such as a pod's zone, may be empty.
    .overwrite((labels) => labels.filter((each) => !each.endsWith('=')))
    .default([])
    .describe(
      'The failure domains of this node from the largest to the smallest, such as [zone=east-1, rack=7]. Replicas are spread over them in that order',
    ),
  replicas: z
    .union([z.literal('auto'), integer(1, 9)], { error: 'must be auto, or an integer from 1 to 9' })
    .default(FLARE_OPTIONS.placement.replicas)
    .describe(
      'Number of replicas per region, limited by the number of voters and stores. auto is 5 in a cluster of at least five voters, and otherwise 3',
    ),
  deadSeconds: integer(10, 1_000_000)
    .default(FLARE_OPTIONS.placement.deadMs / 1000)
    .describe("Seconds without a heartbeat after which a store's replicas are replaced"),
  regionBytes: integer(MIB, 1024 * MIB)
    .default(FLARE_OPTIONS.region.splitBytes)
    .describe('Approximate size at which a region splits. Must be the same on all nodes'),
  scanCacheBytes: sized(0, 2048 * MIB).describe(
    'Size of the cache of scanned rows, per shard. 0 turns it off',
  ),
  merge: flag()
    .default(FLARE_OPTIONS.placement.merge.enabled)
    .describe('Automatically merge small adjacent regions'),
})

export const FLARE_KEYS = {
  top: { flare: flare.prefault({}) },
  cluster: {
    leaderZone: z
      .string({ error: 'must be the name of a zone in flare.labels, like east-1' })
      .min(1)
      .optional()
      .describe(
        'The zone in which the leaders of Chainfire and of all regions should be. See flare.labels',
      ),
  },
  debug: {
    retentionSeconds: integer(0, 86_400)
      .default(0)
      .describe(
        'For tests: how long old versions and the remains of actors are kept, and merges wait. 0 for the defaults',
      ),
  },
}

export type FlareConfig = ConfigWith<typeof FLARE_KEYS>
