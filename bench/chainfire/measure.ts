/**
 * Measures one result row: runs the load, records the nodes' CPU time, and verifies the store. The
 * revision must grow by exactly the number of puts, gets must return the value, and grants must
 * create leases.
 */

import { type BenchCluster, leaseCount, type Member, readBack } from '../clusters.ts'
import { getFrame, grantFrame, putFrame, txnFrame } from '../frames.ts'
import { runLoad } from '../h2load.ts'
import type { Content } from '../load/contents.ts'
import type { Loads } from '../load/load-process.ts'
import { cpuSeconds, memoryOf } from '../processes.ts'
import type { Part, RowPlan } from './plan.ts'

const KEY = 'bench/key'
const LEASE_SECONDS = 600
/** Maximum puts that have not reached every watcher. */
const PUTS_IN_FLIGHT = 10

export interface Row {
  readonly who: string
  readonly part: Part
  readonly name: string
  /** Operations per second, or events per second for a watch. */
  readonly perSecond: number
  /** For a watch, the time until a put has reached every watcher. */
  readonly meanMs: number
  readonly p99Ms: number
  /** CPU time of all three nodes per 100,000 operations. */
  readonly cpuSeconds: number
  /** RSS of the loaded node after the run. */
  readonly memoryBytes: number
  /** Why the result is invalid, or empty if it is valid. */
  readonly void: string
}

export interface Target {
  readonly cluster: BenchCluster
  readonly part: Part
  readonly target: Member
  readonly loads: Loads
}

interface LoadOutcome extends Pick<Row, 'perSecond' | 'meanMs' | 'p99Ms'> {
  readonly seconds: number
  /**
   * Responses that the load generator saw as successful. `validate` checks the rest against the
   * store.
   */
  readonly succeeded: number
  readonly dataBytes: number
}

/** The state of the store before or after a run. */
interface StoreState {
  readonly revision: number
  readonly value: string
  readonly leases: number
}

export async function measureRow(context: Target, plan: RowPlan): Promise<Row> {
  const { cluster, part, target } = context
  const cpu = (): number => cluster.members.reduce((sum, { pid }) => sum + cpuSeconds(pid), 0)
  const before = await readState(target)
  const cpuBefore = cpu()
  const outcome = await drive(context, plan)
  const spent = cpu() - cpuBefore
  const { perSecond, meanMs, p99Ms, seconds } = outcome
  return {
    who: cluster.name,
    part,
    name: plan.name,
    perSecond,
    meanMs,
    p99Ms,
    cpuSeconds: (spent / (perSecond * seconds)) * 100_000,
    memoryBytes: memoryOf(target.pid).now,
    void: validate(plan, outcome, before, await readState(target)),
  }
}

async function readState(target: Member): Promise<StoreState> {
  return { ...(await readBack(target, KEY)), leases: await leaseCount(target) }
}

async function drive(context: Target, plan: RowPlan): Promise<LoadOutcome> {
  const { target, loads } = context
  const { operation, connections, streams, requests } = plan
  if (plan.content !== undefined) return driveContents(context, plan, plan.content)
  const value = valueText(plan)
  const connectionSpec = { endpoint: target.endpoint, connections, streams }
  const complete = { succeeded: requests, dataBytes: 0 }
  if (operation === 'watch') {
    const job = {
      ...connectionSpec,
      kind: 'watch',
      key: KEY,
      value,
      watchers: plan.watchers,
    } as const
    return {
      ...(await loads.streaming.run({ ...job, puts: requests, inFlight: PUTS_IN_FLIGHT })),
      ...complete,
    }
  }
  if (operation === 'lease keep-alive') {
    return {
      ...(await loads.streaming.run({ ...connectionSpec, kind: 'keep-alive', count: requests })),
      ...complete,
    }
  }
  const [method, frame] = CALLS[operation](value)
  return runLoad({ ...connectionSpec, secure: target.ca !== undefined, method, frame, requests })
}

async function driveContents(
  { target, loads }: Target,
  { connections, streams, requests, valueBytes }: RowPlan,
  content: Content,
): Promise<LoadOutcome> {
  const spec = { kind: 'etcd-contents', key: KEY, content, valueBytes } as const
  const job = { endpoints: [target.endpoint], connections, streams, status: false, load: spec }
  const result = await loads.calls.run({ ...job, operations: requests })
  const succeeded = requests - result.failed
  return { ...result, perSecond: requests / result.seconds, succeeded, dataBytes: 0 }
}

const valueText = ({ valueBytes }: RowPlan): string => 'v'.repeat(valueBytes)

const CALLS = {
  put: (value: string) => ['KV/Put', putFrame(KEY, value)],
  'txn put': (value: string) => ['KV/Txn', txnFrame(KEY, value)],
  'linearizable get': () => ['KV/Range', getFrame(KEY, false)],
  'serializable get': () => ['KV/Range', getFrame(KEY, true)],
  'lease grant': () => ['Lease/LeaseGrant', grantFrame(LEASE_SECONDS)],
} as const satisfies Record<string, (value: string) => readonly [string, Buffer]>

function validate(
  plan: RowPlan,
  outcome: LoadOutcome,
  before: StoreState,
  after: StoreState,
): string {
  const { operation, requests } = plan
  if (outcome.succeeded !== requests) {
    return `${requests - outcome.succeeded} of ${requests} requests failed`
  }
  const grown = after.revision - before.revision
  const granted = after.leases - before.leases
  const writes = operation === 'put' || operation === 'txn put' || operation === 'watch'
  if (grown !== (writes ? requests : 0))
    return `${requests} × ${operation} created ${grown} revisions`
  if (operation === 'lease grant') {
    return granted === requests ? '' : `${requests} grants created ${granted} leases`
  }
  if (operation === 'lease keep-alive') return ''
  const value = valueText(plan)
  const valueMatches =
    plan.content === undefined ? after.value === value : after.value.length === value.length
  if (!valueMatches) return 'the stored value differs from the value written'
  const least = writes ? 0 : requests * value.length
  return outcome.dataBytes >= least
    ? ''
    : `received ${outcome.dataBytes} response bytes, expected at least ${least}`
}
