/**
 * Checks the isolation of list-append transactions, following Elle (Kingsbury and Alvaro, 2020).
 * Reading a list reveals the order of the transactions that appended to it. The dependency graph
 * has write-write (`ww`), write-read (`wr`), read-write (`rw`) and real-time (`rt`) edges. Strong
 * snapshot isolation allows only cycles with two adjacent `rw` edges.
 */

import { shownBy, type Violation } from '../../engine/report.ts'
import type { TxnCall } from '../workload/history.ts'
import { elementsIn } from '../workload/keys.ts'
import { findCycle } from './cycles.ts'

type Kind = 'ww' | 'wr' | 'rw' | 'rt'

interface Edge {
  readonly to: number
  readonly kind: Kind
  readonly reason: string
}

/** A list's key and its elements in order. */
interface List {
  readonly key: string
  readonly order: readonly string[]
}

export function checkListAppend(calls: readonly TxnCall[]): Violation[] {
  const violations: Violation[] = []
  const report: Report = (anomaly, message, ...involved) => {
    violations.push({ invariant: `flare.isolation.${anomaly}`, message, ...shownBy(...involved) })
  }
  const writers = writersOf(calls, report)
  const lists = listsOf(calls, report)
  for (const [i, call] of calls.entries()) checkReads(call, i, calls, writers, report)
  if (violations.length > 0) return violations
  const committed = calls.map((call, i) => isCommitted(call) || wasObserved(i, lists, writers))
  const edges: Edge[][] = calls.map(() => [])
  addRealTime(calls, committed, edges)
  for (const list of lists) addList(list, calls, committed, writers, edges, report)
  const cycle = violations.length === 0 ? findCycle(withoutTwoRw(edges)) : undefined
  if (cycle !== undefined)
    report(...describe(cycle, edges, calls), ...cycle.map((state) => calls[Math.floor(state / 2)]))
  return violations
}

type Report = (anomaly: string, message: string, ...involved: (TxnCall | undefined)[]) => void

const elementKey = (key: string, element: string): string => `${key} ${element}`

const isCommitted = ({ outcome }: TxnCall): boolean =>
  outcome !== undefined && 'type' in outcome && outcome.type === 'committed'

const isAborted = ({ outcome }: TxnCall): boolean =>
  outcome !== undefined &&
  ('type' in outcome ? outcome.type === 'aborted' : outcome.reason !== 'undetermined')

function writersOf(calls: readonly TxnCall[], report: Report): ReadonlyMap<string, number> {
  const writers = new Map<string, number>()
  for (const [i, { appends }] of calls.entries()) {
    for (const { key, element } of appends) {
      if (writers.has(elementKey(key, element)))
        report('history', `${element} was appended twice`, calls[i])
      writers.set(elementKey(key, element), i)
    }
  }
  return writers
}

/** Returns the longest read of each list. Every other read must be a prefix of it. */
function listsOf(calls: readonly TxnCall[], report: Report): List[] {
  const longest = new Map<string, readonly string[]>()
  for (const call of calls) {
    for (const { key, value } of call.reads) {
      const elements = elementsIn(value)
      const known = longest.get(key) ?? []
      const [short, long] = elements.length < known.length ? [elements, known] : [known, elements]
      if (!short.every((element, i) => element === long[i])) {
        report('incompatible-order', `${key} was read as [${short}] and as [${long}]`, call)
      }
      longest.set(key, long)
    }
  }
  return [...longest].map(([key, order]) => ({ key, order }))
}

function checkReads(
  call: TxnCall,
  self: number,
  calls: readonly TxnCall[],
  writers: ReadonlyMap<string, number>,
  report: Report,
): void {
  const { reads, client } = call
  for (const { key, value } of reads) {
    const elements = elementsIn(value)
    if (new Set(elements).size < elements.length)
      report('duplicate', `${client} read ${key} as [${value}]`, call)
    for (const element of elements) {
      const writer = writers.get(elementKey(key, element))
      const writerCall = writer === undefined ? undefined : calls[writer]
      if (writerCall === undefined)
        report('garbage', `${client} read ${element} in ${key}, which was never written`, call)
      else if (isAborted(writerCall))
        report(
          'aborted-read',
          `${client} read ${element} of an aborted transaction`,
          call,
          writerCall,
        )
      else if (writer === self)
        report('internal', `${client} read ${element} before it wrote it`, call)
    }
    const last = elements.at(-1)
    const writer = last === undefined ? undefined : writers.get(elementKey(key, last))
    if (writer === undefined) continue
    const writerAppends = calls[writer]?.appends ?? []
    if (writerAppends.findLast((each) => each.key === key)?.element !== last) {
      report(
        'intermediate-read',
        `${client} read ${key} up to ${last}, in the middle of a transaction`,
        call,
        calls[writer],
      )
    }
  }
}

/** Whether any read observed an element that this transaction appended. */
const wasObserved = (
  call: number,
  lists: readonly List[],
  writers: ReadonlyMap<string, number>,
): boolean =>
  lists.some(({ key, order }) =>
    order.some((element) => writers.get(elementKey(key, element)) === call),
  )

function addRealTime(
  calls: readonly TxnCall[],
  committed: readonly boolean[],
  edges: Edge[][],
): void {
  for (const [i, before] of calls.entries()) {
    const { returnUs } = before
    if (returnUs === undefined || !isCommitted(before)) continue
    for (const [j, after] of calls.entries()) {
      if (!committed[j] || after.invokeUs <= returnUs) continue
      edges[i]?.push({ to: j, kind: 'rt', reason: 'returned before the next was invoked' })
    }
  }
}

function addList(
  { key, order }: List,
  calls: readonly TxnCall[],
  committed: readonly boolean[],
  writers: ReadonlyMap<string, number>,
  edges: Edge[][],
  report: Report,
): void {
  const writerAt = order.map((element) => writers.get(elementKey(key, element)) as number)
  const add = (from: number, to: number, kind: Kind, reason: string): void => {
    if (from !== to) edges[from]?.push({ to, kind, reason })
  }
  for (let i = 1; i < order.length; i++) {
    const reason = `${order[i - 1]} precedes ${order[i]} in ${key}`
    add(writerAt[i - 1] as number, writerAt[i] as number, 'ww', reason)
  }
  const readers = new Map<number, number>()
  for (const [reader, call] of calls.entries()) {
    if (!committed[reader] || !call.readKeys.includes(key)) continue
    const { length } = elementsIn(call.reads.find((row) => row.key === key)?.value)
    const last = writerAt[length - 1]
    if (last !== undefined) add(last, reader, 'wr', `the next read its ${order[length - 1]}`)
    const next = writerAt[length]
    if (next !== undefined) add(reader, next, 'rw', `it did not see ${order[length]} in ${key}`)
    if (!call.appends.some((each) => each.key === key)) continue
    const other = readers.get(length)
    if (other !== undefined) {
      const clients = `${calls[other]?.client} and ${call.client}`
      report(
        'lost-update',
        `${clients} both appended to ${key} after its first ${length} elements`,
        call,
        calls[other],
      )
    }
    readers.set(length, reader)
  }
}

/**
 * Builds a graph without adjacent `rw` edges by splitting each transaction into two nodes: reached
 * by `rw`, and reached otherwise. Any cycle in it violates snapshot isolation.
 */
function withoutTwoRw(edges: readonly (readonly Edge[])[]): number[][] {
  return edges.flatMap((out) => {
    const others = out.filter(({ kind }) => kind !== 'rw').map(({ to }) => 2 * to)
    const all = [...others, ...out.filter(({ kind }) => kind === 'rw').map(({ to }) => 2 * to + 1)]
    return [all, others]
  })
}

function describe(
  cycle: readonly number[],
  edges: readonly (readonly Edge[])[],
  calls: readonly TxnCall[],
): [string, string] {
  const kinds = new Set<Kind>()
  const steps = cycle.map((state, i) => {
    const next = cycle[(i + 1) % cycle.length] as number
    const from = Math.floor(state / 2)
    const to = Math.floor(next / 2)
    const byRw = next % 2 === 1
    const edge = edges[from]?.find((each) => each.to === to && (each.kind === 'rw') === byRw)
    if (edge !== undefined) kinds.add(edge.kind)
    return `${calls[from]?.client} from ${calls[from]?.startTs} ${edge?.kind} (${edge?.reason})`
  })
  return [anomalyOf(kinds), steps.join(', then ')]
}

function anomalyOf(kinds: ReadonlySet<Kind>): string {
  const prefix = kinds.has('rt') ? 'real-time-' : ''
  if (kinds.has('rw')) return `${prefix}g-single`
  return kinds.has('wr') ? `${prefix}g1c` : `${prefix}g0`
}
