/** Formats the IAM results and compares them with the goals. */

import { columns } from '../report.ts'
import { AUDITED_ALLOWS, type GrpcRow } from './over-grpc.ts'
import { CPU_LIMIT_SECONDS, type EngineRow, type IamResults } from './run.ts'

export const isValid = ({ engines, grpc }: IamResults): boolean =>
  engines.every(({ result }) => (result?.wrong ?? 0) === 0) &&
  grpc.every(({ failed }) => failed === 0)

export function renderIam(results: IamResults): string {
  const engines = results.engines.map((row) => engineCells(row))
  const grpc = results.grpc.map((row) => grpcCells(row))
  return [
    columns([ENGINE_HEAD, ...engines]),
    columns([GRPC_HEAD, ...grpc]),
    `gRPC calls are themselves authorized. Every denial and one in ${AUDITED_ALLOWS} allowed calls is audited.`,
    columns([['goal', 'measured', ''], ...goals(results)]),
  ].join('\n\n')
}

const ENGINE_HEAD = [
  'bindings',
  'conditions',
  'engine',
  'decisions/s',
  'p50 µs',
  'p99 µs',
  'start ms',
  'memory MB',
  '',
]

export function engineCells({ bindings, conditions, engine, result }: EngineRow): string[] {
  const head = [String(bindings), conditions ? 'with' : 'without', engine]
  if (result === undefined) return [...head, `stopped after ${CPU_LIMIT_SECONDS} s`]
  const { perSecond, p50Us, p99Us, startMs, bytes, decisions, wrong } = result
  return [
    ...head,
    perSecond.toFixed(0),
    p50Us.toFixed(1),
    p99Us.toFixed(1),
    startMs.toFixed(0),
    (bytes / 2 ** 20).toFixed(0),
    wrong === 0 ? `${decisions} correct` : `invalid: ${wrong} of ${decisions} wrong`,
  ]
}

const GRPC_HEAD = ['call', 'bindings', 'decisions/s', 'mean ms', 'p99 ms', 'CPU µs/decision', '']

const grpcCells = (row: GrpcRow): string[] => [
  row.name,
  String(row.bindings),
  row.decisionsPerSecond.toFixed(0),
  row.meanMs.toFixed(2),
  row.p99Ms.toFixed(2),
  row.cpuUs.toFixed(1),
  row.failed === 0 ? 'ok' : `invalid: ${row.failed} failed, ${row.failure}`,
]

function goals({ engines, grpc }: IamResults): string[][] {
  const plain = (engine: string) =>
    engines.filter((row) => row.engine === engine && !row.conditions && row.result)
  const large = plain('plasma').at(-1)?.result
  const cedar = plain('cedar').at(-1)
  const comparable = plain('plasma').find(({ bindings }) => bindings === cedar?.bindings)?.result
  const ratio =
    (comparable?.perSecond ?? 0) / (cedar?.result?.perSecond ?? Number.POSITIVE_INFINITY)
  const [, paced, , batch] = grpc
  const bytes = Math.max(
    ...engines.map(({ engine, result }) => (engine === 'plasma' ? (result?.bytes ?? 0) : 0)),
  )
  const atMost = (what: string, value = Number.POSITIVE_INFINITY, most: number): string[] =>
    goal(`${what} at most ${most}`, value, value <= most)
  const atLeast = (what: string, value = 0, least: number): string[] =>
    goal(`${what} at least ${least}`, value, value >= least)
  return [
    atMost('p50 µs with the largest policy', large?.p50Us, 2),
    atLeast('decisions/s per thread with the largest policy', large?.perSecond, 500_000),
    atLeast(`times Cedar's decisions/s at ${cedar?.bindings} bindings`, ratio, 50),
    atMost('MB of the largest policy, with conditions', bytes / 2 ** 20, 200),
    atMost('p99 ms of Authorize over gRPC at half load', paced?.p99Ms, 5),
    atLeast('decisions/s in batches over gRPC', batch?.decisionsPerSecond, 100_000),
  ]
}

const goal = (what: string, value: number, reached: boolean): string[] => [
  what,
  value < 100 ? value.toFixed(1) : value.toFixed(0),
  reached ? 'reached' : 'not reached',
]
