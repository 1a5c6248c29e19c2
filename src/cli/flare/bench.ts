/** `flaredb bench`: measures the throughput and latency of a running cluster. */

import type { Command } from 'commander'
import { VALUE_BYTES_MAX } from '../../client/flare/index.ts'
import type { Place } from './place.ts'
import { Progress } from './progress.ts'
import { countOf, EXIT, numberOf, runs, type Session } from './run.ts'

const COLUMNS = [
  ['operation', 'left'],
  ['clients', 'right'],
  ['operations/s', 'right'],
  ['p50 ms', 'right'],
  ['p99 ms', 'right'],
  ['max ms', 'right'],
  ['failed', 'right'],
] as const

const OPERATIONS = ['put', 'get', 'batch', 'scan'] as const
type Operation = (typeof OPERATIONS)[number]
const BATCH = 100

interface Load {
  readonly place: Place
  readonly keys: number
  readonly value: string
}

export function addBenchCommand(flare: Command): void {
  flare
    .command('bench')
    .description('Benchmark puts, gets, or 100-row batches or scans (writes keys under bench/)')
    .argument('[operation]', OPERATIONS.join(', '), 'put')
    .option('--seconds <seconds>', 'duration of the benchmark', '5')
    .option('--clients <clients>', 'number of concurrent requests', '16')
    .option('--keys <keys>', 'number of distinct keys', '10000')
    .option('--size <bytes>', 'value size', '256')
    .action(runs(bench))
}

async function bench({ place, out, options }: Session, operation: string) {
  if (!OPERATIONS.includes(operation as Operation)) {
    out.error('invalid', `unknown operation ${operation}; expected one of ${OPERATIONS.join(', ')}`)
    return EXIT.refused
  }
  const clients = countOf('--clients', `${options.clients}`, 100_000)
  const seconds = numberOf('--seconds', `${options.seconds}`)
  const load: Load = {
    place,
    keys: countOf('--keys', `${options.keys}`),
    value: 'v'.repeat(countOf('--size', `${options.size}`, VALUE_BYTES_MAX)),
  }
  const progress = new Progress(operation, { quiet: out.json })
  const took: number[] = []
  let failed = 0
  progress.start()
  const endMs = performance.now() + 1000 * seconds
  const client = async (): Promise<void> => {
    for (;;) {
      const startMs = performance.now()
      if (startMs > endMs) return
      try {
        await CALLS[operation as Operation](load)
        took.push(performance.now() - startMs)
        progress.add(1, load.value.length)
      } catch {
        failed++
      }
    }
  }
  await Promise.all(Array.from({ length: clients }, client))
  progress.stop()
  took.sort((a, b) => a - b)
  const at = (share: number): number => took[Math.floor(share * (took.length - 1))] ?? 0
  const figures = {
    operation,
    clients,
    perSecond: Math.round(took.length / progress.seconds),
    p50Ms: at(0.5),
    p99Ms: at(0.99),
    longestMs: at(1),
    failed,
  }
  out.show(figures, COLUMNS, [
    [
      operation,
      clients,
      figures.perSecond,
      ...[figures.p50Ms, figures.p99Ms, figures.longestMs].map((ms) => ms.toFixed(2)),
      failed,
    ],
  ])
  return failed === 0 ? EXIT.ok : EXIT.unavailable
}

const keyOf = ({ keys }: Load): string =>
  `bench/${String(Math.floor(Math.random() * keys)).padStart(10, '0')}`

const CALLS: Readonly<Record<Operation, (load: Load) => Promise<unknown>>> = {
  put: (load) => load.place.put(keyOf(load), load.value, {}),
  get: (load) => load.place.get(keyOf(load)),
  batch: async (load) => {
    const keys = new Set(Array.from({ length: BATCH }, () => keyOf(load)))
    const parts = await load.place.batch(
      [...keys].map((key) => ({ op: 'put', key, value: load.value })),
    )
    const error = parts.find((part) => part.error !== undefined)?.error
    if (error !== undefined) throw error
  },
  scan: (load) => load.place.page({ from: keyOf(load), limit: BATCH }),
}
