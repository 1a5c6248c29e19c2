/** The FlareDB workloads and their goals. */

import type { LoadSpec } from '../load/loads.ts'

export const KEYS = 10_000
export const REGIONS = [1, 4, 16, 64] as const
/** Keys per strong batch, eventual batch, scan page and transaction. */
export const BATCH = 100
const EVENTUAL_BATCH = 16
export const PAGE = 1000
const TXN = 2

export const OPERATIONS = ['scan', 'get', 'put', 'batch', 'txn', 'eventual'] as const
export type Operation = (typeof OPERATIONS)[number]

export interface RowPlan {
  readonly operation: Operation
  readonly kind: LoadSpec['kind']
  /** Keys per operation. */
  readonly size: number
  readonly connections: number
  readonly streams: number
  readonly operations: number
  /** The unit in which throughput is reported. */
  readonly unit: string
}

/** Scans run first, while each key has one version as in the baseline. */
export const FLARE_ROWS: readonly RowPlan[] = [
  row('scan', 'scan', PAGE, [10, 2], 1500, 'pages'),
  row('get', 'get', 1, [100, 10], 60_000, 'gets'),
  row('put', 'put', 1, [100, 10], 60_000, 'puts'),
  row('batch', 'batch', BATCH, [12, 8], 3000, 'batches'),
  row('txn', 'txn', TXN, [25, 10], 15_000, 'transactions'),
]

export const CHAINFIRE_PUT: RowPlan = row('put', 'etcd-put', 1, [100, 10], 60_000, 'puts')
export const EVENTUAL_PUT: RowPlan = row(
  'eventual',
  'raw-batch',
  EVENTUAL_BATCH,
  [50, 4],
  10_000,
  'batches',
)

/** Blocks in flight between the baseline writers; equal to the batch workload's concurrency. */
export const BARE_WINDOW = 96
export const BARE_BLOCKS = 6000
export const BARE_SCAN_ROWS = 1_000_000
export const REDIS_SETS = 300_000
export const REDIS_PIPELINE = 16

function row(
  operation: Operation,
  kind: LoadSpec['kind'],
  size: number,
  [connections, streams]: readonly [number, number],
  operations: number,
  unit: string,
): RowPlan {
  return { operation, kind, size, connections, streams, operations, unit }
}

/**
 * Scales the operation count. Writes make at least one full pass, so that every key can be
 * verified.
 */
export function scaled(plan: RowPlan, scale: number): RowPlan {
  const least = Math.ceil(KEYS / plan.size)
  const writes = plan.kind !== 'get' && plan.kind !== 'scan'
  const wanted = Math.round(plan.operations * scale)
  return { ...plan, operations: writes ? Math.max(least, wanted) : wanted }
}

export interface Goal {
  readonly name: string
  readonly least: number
}

export const GOALS = {
  batch: { name: 'batches of 100, 16 regions, vs bare synced writers', least: 0.5 },
  put: { name: 'strong puts, 16 regions, vs Chainfire', least: 0.9 },
  eventual: { name: 'eventual puts in batches of 16 vs single Redis SETs', least: 1 },
  scan: { name: 'rows scanned, 16 regions, vs bare nextv', least: 0.5 },
  spread: { name: 'puts with 64 regions vs 4 regions', least: 1 },
} as const satisfies Readonly<Record<string, Goal>>

export type GoalName = keyof typeof GOALS
