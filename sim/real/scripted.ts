/** The named clients of a schedule's `call` steps, over gRPC. */

import type { Condition, Operation } from '../../src/client/chainfire/kv.ts'
import type { PlasmaClient } from '../../src/client/connect.ts'
import { CallFailed } from '../../src/client/failure.ts'
import { textOf } from '../../src/client/values.ts'
import { mismatch, type Observation } from '../engine/faults/call-results.ts'
import type {
  ScriptedCall,
  ScriptedCompare,
  ScriptedRequest,
  ScriptedWrite,
  Step,
} from '../engine/faults/schedule.ts'
import { describeStep } from '../engine/faults/step-results.ts'
import type { History } from './history.ts'
import { CALL_TIMEOUT_MS, type RealNode } from './node.ts'
import { ONCE } from './registers.ts'

/** No lease has this ID itself. */
const FIRST_LEASE_ID = 1n

export class ScriptedClients {
  readonly #history: History
  readonly #print: (line: string) => void
  /** Resolves when a client has made its calls so far. */
  readonly #queues = new Map<string, Promise<void>>()
  readonly #pauses = new Map<string, Promise<unknown>>()
  /** The ID of the latest grant under each name. */
  readonly #leases = new Map<string, bigint>()
  #lastLeaseId = FIRST_LEASE_ID

  constructor(timeline: readonly Step[], history: History, print: (line: string) => void) {
    this.#history = history
    this.#print = print
    const writes = timeline.flatMap(({ fault }) => {
      if (fault.kind !== 'call') return []
      const { request } = fault
      if (request.kind === 'txn') return [...request.success, ...request.failure]
      return request.kind === 'put' && request.lease !== undefined ? [request] : []
    })
    // The model of a register has neither leases nor transactions.
    for (const { key } of writes) history.ignoreKey(key)
  }

  /** Resolves when the call has ended. The node is resolved when the call is sent. */
  call(step: Step, call: ScriptedCall, resolveNode: () => RealNode): Promise<void> {
    const previous = this.#queues.get(call.client)
    const ended = Promise.resolve(previous).then(async () => {
      await this.#pauses.get(call.client)
      await this.#make(step, call, resolveNode())
    })
    this.#queues.set(
      call.client,
      ended.catch(() => {}),
    )
    return ended
  }

  /** Resolves when the calls that are due have ended. */
  async finished(): Promise<void> {
    await Promise.all(this.#queues.values())
  }

  /** Returns a function that resumes the client. */
  pause(client: string): () => void {
    const { promise, resolve } = Promise.withResolvers<void>()
    this.#pauses.set(client, Promise.all([this.#pauses.get(client), promise]))
    return resolve
  }

  async #make(step: Step, call: ScriptedCall, node: RealNode): Promise<void> {
    const { client, request } = call
    const caller = `${client} at ${node.name}`
    const isWrite = request.kind !== 'get' && request.kind !== 'keep-alive'
    const outcome = await this.#history.call(isWrite, () =>
      this.#send(node.client, request).catch(observeNotFound),
    )
    const seen: Observation = outcome.ok
      ? outcome.value
      : { result: 'unavailable', reason: outcome.error.message }
    if (request.kind === 'get') {
      const action = { type: 'read', value: seen.value?.trimEnd() } as const
      if (!request.serializable) this.#history.addRegisterCall(caller, request.key, outcome, action)
    } else if (request.kind === 'put' || request.kind === 'delete') {
      const value = request.kind === 'put' ? request.value.trimEnd() : undefined
      this.#history.addRegisterCall(caller, request.key, outcome, { type: 'write', value })
    }
    const reason = seen.reason === undefined ? '' : ` (${seen.reason})`
    this.#print(
      `${request.kind} by ${caller}: ${JSON.stringify(seen.value) ?? seen.result}${reason}`,
    )
    const problem = mismatch(call, seen)
    if (problem === undefined) return
    const message = `${describeStep(step)}: ${problem}`
    this.#history.violations.push({ invariant: 'expect.call', message, atUs: outcome.endUs })
  }

  async #send({ kv, lease }: PlasmaClient, request: ScriptedRequest): Promise<Observation> {
    switch (request.kind) {
      case 'get': {
        const options = { ...ONCE, serializable: request.serializable }
        const [found] = (await kv.get(request.key, options)).kvs
        return found ? { result: 'ok', value: textOf(found.value) } : { result: 'not-found' }
      }
      case 'put':
        await kv.put(request.key, request.value, { ...ONCE, lease: this.#idOf(request.lease) })
        return { result: 'ok' }
      case 'delete':
        return { result: (await kv.delete(request.key, ONCE)).deleted > 0 ? 'ok' : 'not-found' }
      case 'txn': {
        const transaction = {
          compare: request.compare.flatMap((each) => this.#conditionsOf(each)),
          success: request.success.map((each) => this.#operationOf(each)),
          failure: request.failure.map((each) => this.#operationOf(each)),
        }
        return { result: (await kv.txn(transaction, ONCE)).succeeded ? 'ok' : 'compare-failed' }
      }
      case 'grant':
        this.#leases.set(request.lease, ++this.#lastLeaseId)
        await lease.grant(request.ttlUs / 1e6, { ...ONCE, id: this.#lastLeaseId })
        return { result: 'ok' }
      case 'keep-alive': {
        const ttl = await lease.keepAlive(this.#idOf(request.lease), {
          ...ONCE,
          timeoutMs: CALL_TIMEOUT_MS,
        })
        return { result: ttl > 0 ? 'ok' : 'not-found' }
      }
      case 'revoke':
        await lease.revoke(this.#idOf(request.lease), ONCE)
        return { result: 'ok' }
    }
  }

  #idOf(lease: string | undefined): bigint {
    return lease === undefined ? 0n : (this.#leases.get(lease) ?? FIRST_LEASE_ID)
  }

  #operationOf(write: ScriptedWrite): Operation {
    return write.kind === 'delete'
      ? { op: 'delete', key: write.key }
      : { op: 'put', key: write.key, value: write.value, lease: this.#idOf(write.lease) }
  }

  #conditionsOf({ key, exists, value, lease }: ScriptedCompare): Condition[] {
    const conditions: Condition[] = []
    if (exists !== undefined) conditions.push({ key, target: 'mod', is: exists ? '>' : '=', to: 0 })
    if (value !== undefined) conditions.push({ key, target: 'value', is: '=', to: value })
    if (lease !== undefined)
      conditions.push({ key, target: 'lease', is: '=', to: this.#idOf(lease) })
    return conditions
  }
}

function observeNotFound(error: unknown): Observation {
  if (!(error instanceof CallFailed) || error.codeName !== 'NOT_FOUND') throw error
  return { result: 'not-found', reason: error.message }
}
