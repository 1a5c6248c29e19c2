/**
 * Says what the reach of each service is measured against: its gRPC services, its events, its seeds
 * and its code.
 */

import type { SimMark } from '../../sim/engine/marks.ts'
import type { Suite } from '../../sim/suites.ts'

export interface Service {
  readonly name: string
  /** The full names of its gRPC services. */
  readonly apis: readonly string[]
  /** What can happen to the service during a call, each with the coverage marks that show it. */
  readonly events: Readonly<Record<string, readonly SimMark[]>>
  /** The number of seeds that the full tier runs of each suite. */
  readonly seeds: Readonly<Partial<Record<Suite, number>>>
  /** The files and folders whose lines the seeds should reach. */
  readonly code: Readonly<Record<string, readonly string[]>>
}

/**
 * The code of the services that no seed can run. It speaks HTTP, or is the slow hash of passwords,
 * which the simulator replaces.
 */
export const NOT_SIMULATED: readonly string[] = [
  'src/api/chainfire/auth/hasher.ts',
  'src/api/iam/oauth/',
  'src/api/iam/rest/',
  'src/api/iam/tokens/guarded-fetch.ts',
]

export const SERVICES: readonly Service[] = [
  {
    name: 'flaredb',
    apis: ['Kv', 'KvCas', 'KvRaw', 'Txn', 'Admin'].map((name) => `flaredb.v1.${name}`),
    events: {
      collect: ['region.collected', 'eventual.purged'],
      expire: ['region.read-met-expiry'],
      evict: ['region.session-evicted'],
      split: ['region.split'],
      merge: ['region.sealed', 'region.merged'],
      mode: ['region.mode-seal', 'region.mode-convert', 'region.mode-switch'],
      drop: ['driver.namespace-dropped', 'region.rows-deleted'],
      restore: ['flare.restored'],
      recover: ['flare.recovered-by-force'],
      unfit: ['raft.unfit-leader'],
      pace: ['region.write-paced'],
      reclaim: ['values.moved', 'values.removed'],
    },
    seeds: { requests: 100, flare: 40, mode: 30, eventual: 20, feed: 20, placement: 6 },
    code: { client: ['src/client/flaredb'], handlers: ['src/api/flaredb'] },
  },
  {
    name: 'chainfire',
    apis: [
      ...['KV', 'Watch', 'Lease', 'Cluster', 'Maintenance', 'Auth'].map(
        (name) => `etcdserverpb.${name}`,
      ),
      ...['v3lockpb.Lock', 'v3electionpb.Election', 'plasma.v1.Import'],
    ],
    events: {
      collect: ['history.auto-compacted', 'history.rows-compacted'],
      expire: ['lease.expiry-sliced'],
      elect: ['raft.elected'],
      snapshot: ['raft.snapshot-installed'],
      restore: ['chainfire.restored'],
      recover: ['chainfire.recovered-by-force'],
    },
    seeds: { chainfire: 100, maintenance: 40 },
    code: {
      client: ['src/client/chainfire'],
      handlers: ['src/api/chainfire'],
      gate: ['src/api/chainfire/auth/gate.ts', 'src/api/chainfire/auth/components.ts'],
    },
  },
  {
    name: 'iam',
    apis: ['Admin', 'Audit', 'Authz', 'Credentials', 'Token'].map((name) => `iam.v1.Iam${name}`),
    events: {
      collect: ['audit.log-trimmed', 'audit.changes-trimmed'],
      elect: ['raft.elected'],
      snapshot: ['raft.snapshot-installed'],
    },
    seeds: { iam: 60, tenants: 20 },
    code: {
      client: ['src/client/iam'],
      handlers: ['src/api/iam'],
      gate: [
        'src/api/iam/gate.ts',
        'src/api/admin/rules.ts',
        'src/api/access/open-streams.ts',
        'src/api/access',
      ],
    },
  },
  // Clients do not call these parts through gRPC, so only their lines are measured.
  {
    name: 'base',
    apis: [],
    events: {},
    seeds: { health: 20, load: 6, replicated: 30 },
    code: {
      health: [
        'src/core/health',
        'src/actors/health-monitor',
        'src/actors/failure-detector',
        'src/actors/raft-peer/succession.ts',
      ],
      pacing: [
        'src/storage/compaction-debt.ts',
        'src/core/flaredb/region/pacer.ts',
        'src/api/flaredb/router/write-windows.ts',
      ],
      'value files': ['src/storage/values'],
      'replicated actors': ['src/actors/runtime-actors/replicated', 'src/actors/roster-group'],
    },
  },
]
