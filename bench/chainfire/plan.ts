/** The Chainfire workloads, in groups that `--rows` selects. */

import { CONTENTS, type Content } from '../load/contents.ts'

export const PARTS = ['leader', 'follower', 'values', 'txn', 'lease', 'watch', 'tls'] as const
export type Part = (typeof PARTS)[number]

export type Operation =
  | 'put'
  | 'txn put'
  | 'linearizable get'
  | 'serializable get'
  | 'lease grant'
  | 'lease keep-alive'
  | 'watch'

export interface RowPlan {
  readonly name: string
  readonly operation: Operation
  readonly connections: number
  /** Concurrent requests per connection. */
  readonly streams: number
  readonly requests: number
  readonly valueBytes: number
  /** If set, each put has a distinct value. Otherwise all values repeat one character. */
  readonly content?: Content
  /** For a watch, the number of watchers per stream. */
  readonly watchers: number
}

const VALUE_BYTES = 256

function plan(
  operation: Operation,
  connections: number,
  streams: number,
  requests: number,
  overrides: Partial<RowPlan> = {},
): RowPlan {
  const name = `${operation} ${connections}×${streams}`
  const defaults = { valueBytes: VALUE_BYTES, watchers: 0 }
  return { name, operation, connections, streams, requests, ...defaults, ...overrides }
}

const BASIC_WORKLOADS: readonly RowPlan[] = [
  plan('put', 1, 1, 3_000),
  plan('linearizable get', 1, 1, 5_000),
  plan('put', 10, 10, 60_000),
  plan('put', 100, 10, 120_000),
  plan('linearizable get', 100, 10, 120_000),
  plan('serializable get', 100, 10, 120_000),
]

const ROWS: Readonly<Record<Part, readonly RowPlan[]>> = {
  leader: BASIC_WORKLOADS,
  follower: BASIC_WORKLOADS,
  values: [
    ...CONTENTS.flatMap((content) => [
      plan('put', 100, 10, 120_000, { name: `put ${content} 100×10`, content }),
      plan('put', 100, 10, 120_000, {
        name: `put 1 KiB ${content} 100×10`,
        valueBytes: 1 << 10,
        content,
      }),
      plan('put', 10, 10, 3_000, {
        name: `put 64 KiB ${content} 10×10`,
        valueBytes: 1 << 16,
        content,
      }),
    ]),
  ],
  txn: [plan('txn put', 10, 10, 40_000), plan('txn put', 100, 10, 80_000)],
  lease: [plan('lease grant', 100, 10, 30_000), plan('lease keep-alive', 100, 10, 150_000)],
  watch: [
    // Many clients with one watcher each, then few clients with many watchers.
    plan('watch', 100, 10, 500, { name: 'watch 1000 streams×1', watchers: 1 }),
    plan('watch', 10, 1, 500, { name: 'watch 10 streams×100', watchers: 100 }),
  ],
  tls: [
    plan('put', 10, 10, 60_000),
    plan('put', 100, 10, 120_000),
    plan('linearizable get', 100, 10, 120_000),
  ],
}

/** `scale` multiplies the request counts. */
export const plansOf = (part: Part, scale: number): readonly RowPlan[] =>
  ROWS[part].map((row) => ({ ...row, requests: Math.max(100, Math.round(row.requests * scale)) }))

const WARM_UP: readonly RowPlan[] = [plan('put', 10, 10, 120_000), plan('put', 1, 1, 3_000)]

const LONG_VALUES: readonly RowPlan[] = [
  plan('put', 100, 10, 180_000, { name: 'put 1 KiB', valueBytes: 1 << 10, content: 'records' }),
  plan('put', 10, 10, 3_000, { name: 'put 64 KiB', valueBytes: 1 << 16, content: 'records' }),
]

/**
 * Workloads that run before measuring. They open the links, create the key, and let V8 optimize the
 * paths for many clients, one client and large values.
 */
export const warmUpOf = (part: Part): readonly RowPlan[] =>
  part === 'values' ? [...WARM_UP, ...LONG_VALUES] : WARM_UP
