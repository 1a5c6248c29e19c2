/** The history of a Chainfire run: every call and watch response, with virtual times. */

import type {
  Header,
  LeaseTimeToLive,
  ListedLease,
  Outcome,
  WatchCreate,
  WatchResponse,
} from '../../../src/api/chainfire/router/chainfire.ts'
import type {
  Command,
  CommandResult,
  KeyValue,
  RangeRequest,
  RangeResponse,
  TxnRequest,
} from '../../../src/core/chainfire/kv/types.ts'
import type { RequestError } from '../../../src/core/chainfire/kv/validate.ts'
import type { ServedCall } from '../../engine/suite.ts'

interface BaseCall {
  readonly client: string
  readonly node: string
  readonly invokeUs: number
  /** Undefined if the call has not returned. Such a write may or may not have taken effect. */
  returnUs: number | undefined
}

export interface WriteCall extends BaseCall {
  readonly type: 'write'
  readonly command: Command
  outcome: Outcome<CommandResult> | undefined
}

export interface RangeCall extends BaseCall {
  readonly type: 'range'
  readonly request: RangeRequest
  outcome: Outcome<RangeResponse> | undefined
}

interface KeepAliveCall extends BaseCall {
  readonly type: 'keep-alive'
  /** If set, a lease of another owner counts as missing. */
  readonly owner?: string | undefined
  readonly id: bigint
  outcome: Outcome<{ readonly ttl: number }> | undefined
}

interface TimeToLiveCall extends BaseCall {
  readonly type: 'time-to-live'
  /** Whether the keys were requested. */
  readonly keys?: boolean
  readonly id: bigint
  outcome: Outcome<LeaseTimeToLive> | undefined
}

interface LeasesCall extends BaseCall {
  readonly type: 'leases'
  outcome: Outcome<readonly ListedLease[]> | undefined
}

export type Call = WriteCall | RangeCall | KeepAliveCall | TimeToLiveCall | LeasesCall

/** The API server's decision on a transaction, before it is proposed. */
export interface Validation {
  readonly request: TxnRequest
  readonly maxOps: number
  readonly error: RequestError | undefined
  readonly atUs: number
}

/** The responses of one watch stream. A watcher that reconnects starts a new record. */
export interface WatchRecord {
  readonly client: string
  readonly node: string
  readonly create: WatchCreate
  readonly responses: {
    readonly atUs: number
    readonly response: WatchResponse
    /** It came between the fragments of another watcher of the stream. */
    readonly interrupts?: boolean
  }[]
  /** Whether the stream was closed or lost. */
  ended: boolean
}

/** Chainfire's section of a backup. `returnUs` is when its revision was returned. */
export interface Backup {
  readonly node: string
  readonly invokeUs: number
  readonly returnUs: number
  readonly revision: number
  /** The states of its defects. */
  readonly defects: string[]
  readonly leases: { readonly id: bigint; readonly ttl: number; readonly owner: string }[]
  readonly pairs: KeyValue[]
}

export interface History {
  readonly calls: Call[]
  readonly watches: WatchRecord[]
  readonly validations: Validation[]
}

/**
 * Returns the response header, which is present only if the state machine executed or rejected the
 * call.
 */
export function headerOf(call: Call): Header | undefined {
  const outcome = call.outcome
  return outcome !== undefined && 'header' in outcome ? outcome.header : undefined
}

/** A transaction is serializable if it has operations, and all of them are. */
export function isSerializable(call: Call): boolean {
  if (call.type === 'range') return call.request.serializable
  if (call.type !== 'write' || call.command.op !== 'txn') return false
  const { success, failure } = call.command.request
  const ops = [...success, ...failure]
  return ops.length > 0 && ops.every(({ op, request }) => op === 'range' && request.serializable)
}

/** Whether the call is a write with an indeterminate outcome. */
export function isIndeterminate(call: Call): boolean {
  if (call.type !== 'write') return false
  if (call.outcome === undefined) return true
  if ('header' in call.outcome) return false
  const { unavailable } = call.outcome
  return unavailable === 'leader-changed' || unavailable.startsWith('timeout')
}

export function servedCall(call: Call): ServedCall {
  const { client, node, invokeUs, returnUs } = call
  const write = call.type === 'write' && mayWrite(call.command)
  return { client, node, invokeUs, returnUs, write, ok: headerOf(call) !== undefined }
}

const mayWrite = (command: Command): boolean =>
  command.op !== 'txn' ||
  [...command.request.success, ...command.request.failure].some(({ op }) => op !== 'range')
