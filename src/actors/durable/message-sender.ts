/**
 * Delivers committed messages to the regions of their receivers, with one delivery in flight for each
 * sender and receiver. It may give up at any time: the wake-up index offers the messages again.
 */

import { type Bytes, type KeyText, keyBytes } from '../../base/bytes.ts'
import { Fifo } from '../../base/fifo.ts'
import { actorOfRow } from '../../core/durable/keys.ts'
import {
  type DurableLimits,
  MAX_DELIVERIES_PER_REQUEST,
  REQUEST_BYTES,
} from '../../core/durable/limits.ts'
import { acknowledge, type Delivery, nextMessages } from '../../core/durable/outbox.ts'
import { type OutboxMessage, sumBytes } from '../../core/durable/record.ts'
import { ACTORS_NAMESPACE_ID } from '../../core/flaredb/region/actors-namespace.ts'
import { RouteCache } from '../../core/flaredb/region/route-cache.ts'
import type { RoutedRegion } from '../../core/flaredb/region/types.ts'
import type { Context, Task } from '../../runtime/index.ts'
import { SYSTEM } from '../chainfire/system/group.ts'
import { driverActor } from '../flaredb/placement-driver/protocol.ts'
import type { Job } from './active-actor.ts'
import { hostedRegion } from './protocol.ts'

const MAX_ROUTES = 4096
const REGIONS_PER_LOOKUP = 64
const ASK_OPTIONS = { timeoutMs: 2000, now: true }
const FIRST_RETRY_MS = 10
const MAX_ATTEMPTS = 8
const TRANSFER_BYTES = 256

/** A delivery, from the offer until its acknowledgement is committed. */
interface Transfer {
  readonly id: string
  readonly sender: KeyText
  readonly receiver: Bytes
  readonly delivery: Delivery
  readonly bytes: number
  attempts: number
}

export class MessageSender {
  readonly #context: Context
  readonly #limits: DurableLimits
  readonly #submit: (job: Job) => void
  readonly #routes = new RouteCache(MAX_ROUTES)
  readonly #transfers = new Set<string>()
  readonly #ready = new Fifo<Transfer>()
  /** The first is being looked up. */
  #unrouted: Transfer[] = []
  readonly #task: Task
  #bytes = 0

  constructor(context: Context, limits: DurableLimits, submit: (job: Job) => void) {
    this.#context = context
    this.#limits = limits
    this.#submit = submit
    this.#task = context.createTask('normal', () => this.#flush())
  }

  get deliveries(): number {
    return this.#transfers.size
  }

  /** Call it with an actor's outbox after each commit of its record. */
  offer(sender: KeyText, outbox: readonly OutboxMessage[]): void {
    if (outbox.length === 0) return
    const from = actorOfRow(sender)
    for (const [receiver, next] of nextMessages(outbox)) {
      const id = `${sender}\0${receiver}`
      if (this.#transfers.has(id)) continue
      if (this.#bytes >= this.#limits.deliveryBytes) {
        this.#context.mark('durable.deliveries-full')
        return
      }
      const messages = next.map(({ sequence, handler, input }) => ({ sequence, handler, input }))
      const delivery = { from, to: (next[0] as OutboxMessage).to, messages }
      const bytes = TRANSFER_BYTES + id.length + sumBytes(next)
      this.#transfers.add(id)
      this.#bytes += bytes
      this.#enqueue([{ id, sender, receiver: keyBytes(receiver), delivery, bytes, attempts: 0 }])
    }
  }

  #enqueue(transfers: readonly Transfer[]): void {
    for (const transfer of transfers) this.#ready.push(transfer)
    this.#task.schedule()
  }

  #release({ id, bytes }: Transfer): void {
    this.#transfers.delete(id)
    this.#bytes -= bytes
  }

  #flush(): void {
    const groups = new Map<RoutedRegion, Transfer[]>()
    for (
      let count = 0, bytes = 0;
      count < MAX_DELIVERIES_PER_REQUEST && bytes < REQUEST_BYTES;
      count++
    ) {
      const transfer = this.#ready.shift()
      if (transfer === undefined) break
      bytes += transfer.bytes
      const region = this.#routes.find(ACTORS_NAMESPACE_ID, transfer.receiver)
      if (region === undefined) {
        if (this.#unrouted.push(transfer) === 1) this.#lookUp(transfer.receiver)
      } else if (groups.has(region)) groups.get(region)?.push(transfer)
      else groups.set(region, [transfer])
    }
    for (const [region, transfers] of groups) this.#send(region, transfers)
    if (this.#ready.size > 0) this.#task.schedule()
  }

  #lookUp(from: Bytes): void {
    const namespace = ACTORS_NAMESPACE_ID
    const driver = driverActor.ref(this.#context.self.node, SYSTEM)
    const request = { kind: 'scan-regions', namespace, from, limit: REGIONS_PER_LOOKUP } as const
    this.#context.ask(driver, request, ASK_OPTIONS, (result) => {
      if (result.ok) for (const region of result.value.regions) this.#routes.update(region)
      const [first, ...others] = this.#unrouted.splice(0) as [Transfer, ...Transfer[]]
      if (!result.ok) this.#retry([first, ...others])
      else if (this.#routes.find(namespace, from) !== undefined) this.#enqueue([first, ...others])
      else {
        this.#retry([first])
        this.#enqueue(others)
      }
    })
  }

  #send({ descriptor, leader }: RoutedRegion, transfers: readonly Transfer[]): void {
    const { id, epoch, peers } = descriptor
    // Any peer can name the leader.
    const node =
      leader ?? peers[this.#context.random(peers.length)]?.store ?? this.#context.self.node
    const deliveries = transfers.map(({ delivery }) => delivery)
    const request = { kind: 'deliver-messages', epoch, deliveries } as const
    this.#context.ask(hostedRegion.ref(node, String(id)), request, ASK_OPTIONS, (result) => {
      if (result.ok) {
        this.#retry(transfers.filter((each, i) => !this.#acknowledge(each, result.value[i] ?? 0)))
        return
      }
      const error = result.reason === 'rejected' ? result.error : undefined
      const hint = error?.reason === 'not-leader' ? error.leader : undefined
      if (hint !== undefined) this.#routes.setLeader(id, hint)
      else if (error?.reason !== 'busy') this.#routes.remove(id)
      this.#retry(transfers)
    })
  }

  /** Returns false if the receiver has applied none of the messages. */
  #acknowledge(transfer: Transfer, applied: number): boolean {
    const { sender: actor, delivery } = transfer
    if (!delivery.messages.some(({ sequence }) => sequence <= applied)) return false
    this.#submit({
      actor,
      bytes: 0,
      run(batch, sender) {
        batch.setRecord(sender, acknowledge(sender.record, delivery.to, applied))
        batch.needsNewTimestamp = true
      },
      done: () => this.#release(transfer),
    })
    return true
  }

  /** Retries may take only half of the memory, so that a stalled receiver does not delay others. */
  #retry(transfers: readonly Transfer[]): void {
    const kept: Transfer[] = []
    let attempts = MAX_ATTEMPTS
    for (const transfer of transfers) {
      if (++transfer.attempts < MAX_ATTEMPTS && 2 * this.#bytes <= this.#limits.deliveryBytes) {
        kept.push(transfer)
        attempts = Math.min(attempts, transfer.attempts)
      } else {
        this.#context.mark('durable.delivery-abandoned')
        this.#release(transfer)
      }
    }
    if (kept.length === 0) return
    this.#context.createTimer(() => this.#enqueue(kept)).start(FIRST_RETRY_MS * 2 ** (attempts - 1))
  }
}
