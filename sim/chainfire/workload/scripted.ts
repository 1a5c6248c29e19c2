/** The named clients of a schedule's `call` steps. Their calls join the history like all others. */

import type { Chainfire, Outcome } from '../../../src/api/chainfire/router/chainfire.ts'
import type { Command, Compare, RequestOp } from '../../../src/core/chainfire/kv/types.ts'
import { keyText } from '../../engine/checkers/timeline.ts'
import { mismatch, type Observation } from '../../engine/faults/call-results.ts'
import type {
  KeyRequest,
  ScriptedCall,
  ScriptedCompare,
  ScriptedWrite,
  Step,
} from '../../engine/faults/schedule.ts'
import { describeStep } from '../../engine/faults/step-results.ts'
import type { Violation } from '../../engine/report.ts'
import type { World } from '../../engine/world/world.ts'
import type { Connection } from './client.ts'
import type { Call, History } from './history.ts'
import { bytesOf, modIs, putOf, rangeOf, txn, valueIs } from './requests.ts'

/** Far from the IDs of generated clients. No lease has this one itself. */
const FIRST_LEASE_ID = 900_000_000n

interface DueCall {
  readonly step: Step
  readonly call: ScriptedCall
  /** Roles are resolved when the call is sent. */
  resolveNode(): string
}

interface ClientState {
  readonly queue: DueCall[]
  pauses: number
  pending: { readonly due: DueCall; readonly connection: Connection } | undefined
}

export class ScriptedClients {
  /** The results that differ from the expected ones. */
  readonly violations: Violation[] = []
  readonly #world: World
  readonly #history: History
  readonly #connect: (node: string) => Connection | undefined
  readonly #clients = new Map<string, ClientState>()
  readonly #requests = new ChainfireRequests()

  constructor(world: World, history: History, connect: (node: string) => Connection | undefined) {
    this.#world = world
    this.#history = history
    this.#connect = connect
  }

  /** Whether no call is due or in flight. */
  get finished(): boolean {
    return [...this.#clients.values()].every(({ queue, pending }) => !pending && queue.length === 0)
  }

  nodesWithCalls(): string[] {
    return [...this.#clients.values()].flatMap(({ pending }) => pending?.connection.node ?? [])
  }

  call(step: Step, call: ScriptedCall, resolveNode: () => string): void {
    const client = this.#client(call.client)
    client.queue.push({ step, call, resolveNode })
    this.#sendNext(client)
  }

  /** Returns a function that resumes the client. */
  pause(name: string): () => void {
    const client = this.#client(name)
    client.pauses++
    return () => {
      client.pauses--
      this.#continue(client)
    }
  }

  connectionLost(node: string, shard: number | undefined): void {
    for (const client of this.#clients.values()) {
      const { pending } = client
      if (pending?.connection.node !== node) continue
      if (shard !== undefined && pending.connection.shard !== shard) continue
      this.#finish(client, pending.due, { result: 'unavailable', reason: `${node} exited` })
    }
  }

  #client(name: string): ClientState {
    const client = this.#clients.get(name) ?? { queue: [], pauses: 0, pending: undefined }
    this.#clients.set(name, client)
    return client
  }

  #continue(client: ClientState): void {
    this.#world.scheduler.after(1, { node: '', kind: 'script' }, () => this.#sendNext(client))
  }

  #sendNext(client: ClientState): void {
    const due = client.pending || client.pauses > 0 ? undefined : client.queue.shift()
    if (due === undefined) return
    const node = due.resolveNode()
    const connection = this.#connect(node)
    if (connection === undefined) {
      this.#finish(client, due, { result: 'unavailable', reason: `${node} is not serving` })
      return
    }
    const { scheduler, microtasks } = this.#world
    const pending = { due, connection }
    client.pending = pending
    microtasks.requestDrain()
    const caller = { client: due.call.client, node, invokeUs: scheduler.nowUs }
    // The parser allows calls to actors only in other suites.
    const request = due.call.request as KeyRequest
    const [call, response] = this.#requests.send(caller, request, connection.chainfire)
    this.#history.calls.push(call)
    response.then((outcome) => {
      if (client.pending !== pending) return
      call.outcome = outcome as never
      call.returnUs = scheduler.nowUs
      const observation = observe(call)
      scheduler.note(call.client, 'answered', 0, observation.result)
      this.#finish(client, due, observation)
    })
  }

  #finish(client: ClientState, { step, call }: DueCall, observation: Observation): void {
    client.pending = undefined
    const problem = mismatch(call, observation)
    if (problem !== undefined) {
      const message = `${describeStep(step)}: ${problem}`
      this.violations.push({ invariant: 'expect.call', message, atUs: this.#world.scheduler.nowUs })
    }
    this.#continue(client)
  }
}

/** Translates the requests of a schedule, in which leases have names, and sends them to Chainfire. */
export class ChainfireRequests {
  /** The ID of the latest grant under each name. */
  readonly #leases = new Map<string, bigint>()
  #lastLeaseId = FIRST_LEASE_ID

  send(
    caller: Pick<Call, 'client' | 'node' | 'invokeUs'>,
    request: KeyRequest,
    chainfire: Chainfire,
  ): [Call, Promise<Outcome<unknown>>] {
    const base = { ...caller, returnUs: undefined, outcome: undefined }
    if (request.kind === 'get') {
      const range = rangeOf(request.key, '', { serializable: request.serializable })
      return [{ type: 'range', request: range, ...base }, chainfire.range(range)]
    }
    const leaseId = (name: string): bigint => this.#leases.get(name) ?? FIRST_LEASE_ID
    if (request.kind === 'keep-alive') {
      const id = leaseId(request.lease)
      return [{ type: 'keep-alive', id, ...base }, chainfire.keepAlive(id)]
    }
    if (request.kind === 'grant') this.#leases.set(request.lease, ++this.#lastLeaseId)
    const command = commandOf(request, leaseId)
    return [{ type: 'write', command, ...base }, chainfire.write(command)]
  }
}

export function observe(call: Call): Observation {
  const { outcome } = call
  if (outcome === undefined) return { result: 'unavailable' }
  if ('unavailable' in outcome) return { result: 'unavailable', reason: outcome.unavailable }
  if (!outcome.ok) return { result: 'not-found', reason: outcome.error }
  const { value } = outcome
  if ('kvs' in value) {
    const [kv] = value.kvs
    return kv ? { result: 'ok', value: keyText(kv.value) } : { result: 'not-found' }
  }
  if (!('op' in value)) return { result: 'ttl' in value && value.ttl > 0 ? 'ok' : 'not-found' }
  if (value.op === 'txn' && !value.response.succeeded) return { result: 'compare-failed' }
  if (value.op === 'delete-range' && value.response.deleted === 0) return { result: 'not-found' }
  return { result: 'ok' }
}

type LeaseIds = (name: string) => bigint

function commandOf(
  request: Exclude<KeyRequest, { readonly kind: 'get' | 'keep-alive' }>,
  leaseId: LeaseIds,
): Command {
  switch (request.kind) {
    case 'grant':
      return { op: 'lease-grant', id: leaseId(request.lease), ttl: request.ttlUs / 1_000_000 }
    case 'revoke':
      return { op: 'lease-revoke', id: leaseId(request.lease), term: 0, grantIndex: 0 }
    case 'txn':
      return txn(
        request.compare.flatMap((each) => comparesOf(each, leaseId)),
        request.success.map((each) => opOf(each, leaseId)),
        request.failure.map((each) => opOf(each, leaseId)),
      )
    default:
      return opOf(request, leaseId)
  }
}

function opOf(write: ScriptedWrite, leaseId: LeaseIds): Command & RequestOp {
  if (write.kind === 'delete') {
    const request = { key: bytesOf(write.key), rangeEnd: bytesOf(''), prevKv: false }
    return { op: 'delete-range', request }
  }
  const lease = write.lease === undefined ? 0n : leaseId(write.lease)
  return { op: 'put', request: putOf(write.key, write.value, { lease }) }
}

function comparesOf({ key, exists, value, lease }: ScriptedCompare, leaseId: LeaseIds): Compare[] {
  const absent = modIs(key, 0)
  const compares: Compare[] = []
  if (exists !== undefined) compares.push({ ...absent, result: exists ? 'greater' : 'equal' })
  if (value !== undefined) compares.push(valueIs(key, value))
  if (lease !== undefined)
    compares.push({ ...absent, operand: { target: 'lease', value: leaseId(lease) } })
  return compares
}
