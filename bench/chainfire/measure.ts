/**
 * Measures one result row: runs the load, records the nodes' CPU time, and verifies the store. The
 * revision must grow by exactly the number of puts, gets must return the value, and grants must
 * create leases.
 */

import { type Contender, leaseCount, type Member, readBack } from '../contenders.ts'
import { getFrame, grantFrame, putFrame, txnFrame } from '../frames.ts'
import { runLoad } from '../h2load.ts'
import type { Content } from '../load/contents.ts'
import type { Loads } from '../load/load-process.ts'
import { cpuSeconds, memoryOf } from '../processes.ts'
import type { Part, RowPlan } from './plan.ts'

const KEY = 'bench/key'
const LEASE_SECONDS = 600
/** Maximum puts that have not reached every watcher. */
const PUTS_UNDER_WAY = 10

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

export interface Place {
  readonly contender: Contender
  readonly part: Part
  readonly target: Member
  readonly loads: Loads
}

interface Driven extends Pick<Row, 'perSecond' | 'meanMs' | 'p99Ms'> {
  readonly seconds: number
  /**
   * Responses that the load generator saw as successful. `validate` checks the rest against the
   * store.
   */
  readonly succeeded: number
  readonly dataBytes: number
}

/** The state of the store before or after a run. */
interface Seen {
  readonly revision: number
  readonly value: string
  readonly leases: number
}

export async function measureRow(place: Place, plan: RowPlan): Promise<Row> {
  const { contender, part, target } = place
  const cpu = (): number => contender.members.reduce((sum, { pid }) => sum + cpuSeconds(pid), 0)
  const before = await look(target)
  const cpuBefore = cpu()
  const driven = await drive(place, plan)
  const spent = cpu() - cpuBefore
  const { perSecond, meanMs, p99Ms, seconds } = driven
  return {
    who: contender.name,
    part,
    name: plan.name,
    perSecond,
    meanMs,
    p99Ms,
    cpuSeconds: (spent / (perSecond * seconds)) * 100_000,
    memoryBytes: memoryOf(target.pid).now,
    void: verdict(plan, driven, before, await look(target)),
  }
}

async function look(target: Member): Promise<Seen> {
  return { ...(await readBack(target, KEY)), leases: await leaseCount(target) }
}

async function drive(place: Place, plan: RowPlan): Promise<Driven> {
  const { target, loads } = place
  const { operation, connections, streams, requests } = plan
  if (plan.content !== undefined) return driveContents(place, plan, plan.content)
  const value = valueText(plan)
  const lines = { endpoint: target.endpoint, connections, streams }
  const whole = { succeeded: requests, dataBytes: 0 }
  if (operation === 'watch') {
    const job = { ...lines, kind: 'watch', key: KEY, value, watchers: plan.watchers } as const
    return {
      ...(await loads.standing.run({ ...job, puts: requests, underWay: PUTS_UNDER_WAY })),
      ...whole,
    }
  }
  if (operation === 'lease keep-alive') {
    return {
      ...(await loads.standing.run({ ...lines, kind: 'keep-alive', count: requests })),
      ...whole,
    }
  }
  const [method, frame] = CALLS[operation](value)
  return runLoad({ ...lines, secure: target.ca !== undefined, method, frame, requests })
}

async function driveContents(
  { target, loads }: Place,
  { connections, streams, requests, valueBytes }: RowPlan,
  content: Content,
): Promise<Driven> {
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

function verdict(plan: RowPlan, driven: Driven, before: Seen, after: Seen): string {
  const { operation, requests } = plan
  if (driven.succeeded !== requests) {
    return `${requests - driven.succeeded} of ${requests} requests failed`
  }
  const grown = after.revision - before.revision
  const granted = after.leases - before.leases
  const writes = operation === 'put' || operation === 'txn put' || operation === 'watch'
  if (grown !== (writes ? requests : 0)) return `${requests} × ${operation} created ${grown} revisions`
  if (operation === 'lease grant') {
    return granted === requests ? '' : `${requests} grants created ${granted} leases`
  }
  if (operation === 'lease keep-alive') return ''
  const value = valueText(plan)
  const isRight =
    plan.content === undefined ? after.value === value : after.value.length === value.length
  if (!isRight) return 'the stored value differs from the value written'
  const least = writes ? 0 : requests * value.length
  return driven.dataBytes >= least
    ? ''
    : `received ${driven.dataBytes} response bytes, expected at least ${least}`
}
