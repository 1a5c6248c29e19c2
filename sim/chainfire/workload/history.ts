/** The history of a Chainfire run: every call and watch response, with virtual times. */

import type {
  Header,
  LeaseTimeToLive,
  Outcome,
  WatchCreate,
  WatchResponse,
} from '../../../src/api/chainfire/router/chainfire.ts'
import type {
  Command,
  CommandResult,
  RangeRequest,
  RangeResponse,
} from '../../../src/core/chainfire/kv/types.ts'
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
  readonly id: bigint
  outcome: Outcome<{ readonly ttl: number }> | undefined
}

interface TimeToLiveCall extends BaseCall {
  readonly type: 'time-to-live'
  readonly id: bigint
  outcome: Outcome<LeaseTimeToLive> | undefined
}

export type Call = WriteCall | RangeCall | KeepAliveCall | TimeToLiveCall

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

export interface History {
  readonly calls: Call[]
  readonly watches: WatchRecord[]
}

/**
 * Returns the response header, which is present only if the state machine executed or rejected the
 * call.
 */
export function headerOf(call: Call): Header | undefined {
  const outcome = call.outcome
  return outcome !== undefined && 'header' in outcome ? outcome.header : undefined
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
