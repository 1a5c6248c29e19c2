/**
 * The histories of the FlareDB workloads: every call with its virtual times. Keys and values are
 * text.
 */

import type { Problem } from '../../../src/api/flaredb/router/async-router.ts'
import type { NamespaceMode } from '../../../src/core/flaredb/region/types.ts'
import type { FlareRecord } from '../../../src/formats/backup/records.ts'
import type { ServedCall } from '../../engine/suite.ts'

interface BaseCall {
  readonly client: string
  readonly node: string
  readonly invokeUs: number
  /** Undefined if the call has not returned. Such a write may or may not have taken effect. */
  returnUs: number | undefined
}

export interface ObservedRow {
  readonly key: string
  readonly value: string
  readonly version: bigint
}

/** A put or delete of one key. Values are unique in a run. */
export interface WriteCall extends BaseCall {
  readonly type: 'write'
  readonly key: string
  /** Undefined for a delete. */
  readonly value: string | undefined
  readonly expect: bigint | undefined
  /** In a session: the shortest time after which an attempt ended as undetermined. */
  undeterminedAfterUs?: number
  outcome:
    | { readonly type: 'written'; readonly version: bigint }
    | { readonly type: 'mismatch'; readonly found: bigint }
    | Problem
    | undefined
}

/** A multi-key get, or a scan of the entire namespace across all pages. */
export interface ReadCall extends BaseCall {
  readonly type: 'get' | 'scan'
  readonly keys: readonly string[]
  /** The snapshot timestamp. Undefined reads the latest values. */
  readonly readTs: bigint | undefined
  readonly reverse: boolean
  rows: readonly ObservedRow[] | undefined
}

export interface TxnCall extends BaseCall {
  readonly type: 'txn'
  startTs: bigint
  readonly workload: 'append' | 'transfer' | 'overwrite'
  readonly reads: ObservedRow[]
  /** All keys that were read, including missing ones. */
  readonly readKeys: string[]
  readonly writes: { readonly key: string; readonly value: string }[]
  readonly appends: { readonly key: string; readonly element: string }[]
  /** When the client asked the router to commit. */
  commitUs?: number
  outcome:
    | { readonly type: 'committed'; readonly commitTs: bigint }
    | { readonly type: 'aborted' }
    | Problem
    | undefined
}

export interface TimestampsCall extends BaseCall {
  readonly type: 'timestamps'
  first: bigint
  count: number
}

/** A request with a stale epoch, sent directly to a region. It must be rejected. */
export interface StaleCall extends BaseCall {
  readonly type: 'stale'
  readonly region: number
  readonly version: number
  accepted: boolean
}

export interface Backup {
  /** When its timestamp was known. */
  chosenUs?: number
  timestamp: bigint
  /** As they were read. */
  readonly records?: FlareRecord[]
  readonly namespaces: { readonly name: string; readonly rows: ObservedRow[] }[]
  /** An empty `namespace` is all of them, and an empty `to` is unbounded. */
  readonly defects: { readonly namespace: string; readonly from: string; readonly to: string }[]
}

export type FlareCall = WriteCall | ReadCall | TxnCall | TimestampsCall | StaleCall

/** Leaves out stale requests, which are meant to fail. */
export function servedCalls(calls: readonly FlareCall[]): ServedCall[] {
  return calls
    .filter((call) => call.type !== 'stale')
    .map((call) => {
      const { client, node, invokeUs, returnUs } = call
      const write = call.type === 'write' || (call.type === 'txn' && call.writes.length > 0)
      return { client, node, invokeUs, returnUs, write, ok: wasServed(call) }
    })
}

function wasServed(call: Exclude<FlareCall, StaleCall>): boolean {
  if (call.type === 'timestamps') return call.first > 0n
  if (!('outcome' in call)) return call.rows !== undefined
  if (call.outcome === undefined || !('type' in call.outcome)) return false
  // A transaction that aborts before it writes has failed to read. A later abort is a conflict.
  return call.type === 'write' || call.outcome.type === 'committed' || call.writes.length > 0
}

/** Whether the call may or may not have taken effect. */
export function isIndeterminate(call: WriteCall | TxnCall): boolean {
  const { outcome } = call
  return outcome === undefined || ('reason' in outcome && outcome.reason === 'undetermined')
}

interface BaseEventualCall {
  readonly client: string
  readonly invokeUs: number
  /** Undefined if the call has not returned. */
  returnUs: number | undefined
}

export interface EventualWriteCall extends BaseEventualCall {
  readonly type: 'write'
  /** An undefined value is a delete. A TTL of 0 never ends. */
  readonly ops: readonly {
    readonly key: string
    readonly value: string | undefined
    readonly ttlMs: number
  }[]
  /** The write must get a higher version than this. */
  readonly after: bigint | undefined
  /** The acknowledged sub-batches: their indexes in `ops` and their version. */
  readonly subBatches: { readonly ops: readonly number[]; readonly version: bigint }[]
}

/** A get, or one page of a scan. An empty `to` is the end of the namespace. */
export type EventualQuery =
  | { readonly keys: readonly string[] }
  | {
      readonly from: string
      readonly to: string
      readonly limit: number
      readonly reverse: boolean
      readonly keysOnly: boolean
    }

export interface EventualResultRow extends ObservedRow {
  readonly expiryMs: number
}

export interface EventualReadCall extends BaseEventualCall {
  readonly type: 'read'
  readonly query: EventualQuery
  /** Set if the replicas had converged: since when, and the nodes' times before and after the call. */
  readonly converged?: { readonly sinceUs: number; readonly clocksMs: readonly number[] }
  rows: readonly EventualResultRow[] | undefined
  /** Where the scan continues. */
  next?: string | undefined
}

export type EventualCall = EventualWriteCall | EventualReadCall

interface BaseModeChangeCall {
  readonly client: string
  readonly key: string
  readonly mode: NamespaceMode
  readonly invokeUs: number
  /** Undefined if the call has not returned. */
  returnUs: number | undefined
}

export interface ModeChangeWrite extends BaseModeChangeCall {
  readonly type: 'write'
  /** Unique within the run. Undefined for a delete. */
  readonly value: string | undefined
  /** The expected version of a compare-and-set. */
  readonly expect: bigint | undefined
  /** `maybe-duplicated`: applied, and possibly applied again at a later version by a retry. */
  status: 'indeterminate' | 'applied' | 'maybe-duplicated' | 'rejected'
  version: bigint
}

export interface ModeChangeRead extends BaseModeChangeCall {
  readonly type: 'read'
  /** Undefined if the key did not exist. */
  row: ObservedRow | undefined
}

export type ModeChangeCall = ModeChangeWrite | ModeChangeRead
