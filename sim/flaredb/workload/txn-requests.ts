/** Records the prewrites and rollbacks that clients' routers send to regions, including late copies. */

import type { CommandResult, RegionCommand } from '../../../src/core/flaredb/region/types.ts'
import { keyText } from '../../engine/checkers/timeline.ts'
import type { Scheduler } from '../../engine/world/scheduler.ts'
import type { RequestObserver } from './faulty-caller.ts'

export interface TxnRequest {
  readonly op: 'prewrite' | 'rollback'
  readonly startTs: bigint
  readonly keys: readonly string[]
  /** When the request left the client, after any delay. */
  sentUs: number
  /** Set when the region replies, even if the router no longer waits for that. */
  reply?: { readonly op: CommandResult['op']; readonly atUs: number }
}

export function recordTxnRequests(scheduler: Scheduler, requests: TxnRequest[]): RequestObserver {
  return (message) => {
    const { command } = message as { readonly command?: RegionCommand }
    if (command?.op !== 'prewrite' && command?.op !== 'rollback') return undefined
    const keys = command.op === 'rollback' ? command.keys : command.mutations.map(({ key }) => key)
    const request: TxnRequest = {
      op: command.op,
      startTs: command.startTs,
      keys: keys.map(keyText),
      sentUs: scheduler.nowUs,
    }
    requests.push(request)
    return {
      onSent() {
        request.sentUs = scheduler.nowUs
      },
      onReply(reply) {
        request.reply = { op: (reply as CommandResult).op, atUs: scheduler.nowUs }
      },
    }
  }
}
