/**
 * Helpers of the transaction coordinator: its pending requests, the batching of mutations, and
 * abort outcomes.
 */

import { must } from '../../../base/assert.ts'
import type { Bytes } from '../../../base/bytes.ts'
import type { NamespaceId, RegionCommand } from '../region/types.ts'
import { type Batch, batchesOf } from './batches.ts'
import type { TxnResponse, TxnEffect, TxnMutation, TxnOutcome } from './types.ts'

type RequestEffect = Exclude<TxnEffect, { type: 'end' }>
/** A request before it is assigned an id. */
type NewRequest = RequestEffect extends infer Effect
  ? Effect extends RequestEffect
    ? Omit<Effect, 'id'>
    : never
  : never

/** Queues effects for the caller and dispatches each response to its callback. */
export class PendingRequests {
  #asks: TxnEffect[] = []
  readonly #callbacks = new Map<number, (response: TxnResponse) => void>()
  readonly #primaryBytes: number
  #lastId = 0

  constructor(primaryBytes: number) {
    this.#primaryBytes = primaryBytes
  }

  send(request: NewRequest, onResponse: (response: TxnResponse) => void): void {
    this.#lastId += 1
    this.#callbacks.set(this.#lastId, onResponse)
    this.#asks.push({ ...request, id: this.#lastId } as RequestEffect)
  }

  command(
    namespace: NamespaceId,
    keys: readonly Bytes[],
    command: RegionCommand,
    onResponse: (response: TxnResponse) => void,
  ): void {
    this.send({ type: 'command', namespace, keys, command }, onResponse)
  }

  /** Groups mutations into batches that each belong to one region. */
  group(
    mutations: readonly TxnMutation[],
    onResponse: (batches: readonly Batch[]) => void,
    onFailure: (response: TxnResponse) => void,
  ): void {
    this.send({ type: 'group', mutations }, (response) => {
      if (response.type === 'grouped') onResponse(batchesOf(response.parts, this.#primaryBytes))
      else onFailure(response)
    })
  }

  end(outcome: TxnOutcome): void {
    this.#asks.push({ type: 'end', outcome })
  }

  response(send: number, response: TxnResponse): void {
    const onResponse = must(this.#callbacks.get(send), `request ${send} must be pending`)
    this.#callbacks.delete(send)
    onResponse(response)
  }

  takeEffects(): readonly TxnEffect[] {
    const effects = this.#asks
    this.#asks = []
    return effects
  }
}
