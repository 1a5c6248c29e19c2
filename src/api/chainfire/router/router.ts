/**
 * Chainfire over this node's actors: turns each call into one question to the right actor of this node
 * and its answer into an outcome. Holds no state but what watch streams need to go on; proposes nothing twice.
 *
 * `ChainfireCalls` is the ground with callbacks, which run on the shard's own turns; `chainfireFace` is
 * the same with promises.
 */

import { RECOVERING } from '../../../actors/chainfire/group/status.ts'
import type { Bytes } from '../../../base/bytes.ts'
import type { GroupId, NodeName } from '../../../base/ids.ts'
import type {
  Command,
  CommandResult,
  RangeRequest,
  RangeResponse,
  TxnRequest,
  TxnResponse,
} from '../../../core/kv/types.ts'
import type { WatchResponse } from '../../../core/watch/types.ts'
import type { AskOutcome } from '../../../runtime/actor.ts'
import { type Address, address } from '../../../runtime/address.ts'
import type { Message } from '../../../runtime/message.ts'
import type { Outside } from '../../../runtime/outside.ts'
import { bundleOf, encodeCommand } from '../../../wire/command.ts'
import type {
  GroupStatusIs,
  KvBundleDone,
  KvBundled,
  KvFailed,
  KvRangeDone,
  KvRefused,
  KvScrubbedDone,
  KvViewDone,
  KvWrite,
  KvWriteDone,
} from '../../../wire/messages/group.ts'
import type {
  LeaseKeepAlive,
  LeaseListIs,
  LeaseRenewal,
  LeaseRenewed,
  LeaseTimeToLiveIs,
} from '../../../wire/messages/lease.ts'
import { MalformedMessage } from '../../../wire/schema.ts'
import { type Fit, type Gathered, Gatherer } from '../../batcher.ts'
import type {
  Chainfire,
  GroupStatus,
  LeaseTimeToLive,
  ListedLease,
  Outcome,
  WatchStream,
} from './chainfire.ts'
import { WatchLine } from './watch-line.ts'

export interface FaceOptions {
  readonly node: NodeName
  readonly group: GroupId
  /** The shard whose thread uses this face; its watch door serves the streams. */
  readonly shard: number
  /** What a call may take at most; a little more than the group's own limit. */
  readonly timeoutMs: number
}

type Done<T> = (outcome: Outcome<T>) => void
type KeptAlive = Done<{ readonly ttl: number }>

/** Small entries keep replication, turns and the in-memory log fine-grained. A larger command gets its own entry. */
const writesFit: Fit = (items, bytes) => items <= 128 && bytes <= 64 * 1024
const keepAlivesFit: Fit = (items) => items <= 1024
const ID_BYTES = 8

/**
 * What may go through the log with others, as one entry. Compactions go alone, and so do revokes: a lease is known by
 * its id and its entry, so one entry never grants an id that was revoked in it.
 */
const BUNDLED: ReadonlySet<Command['op']> = new Set(['put', 'delete-range', 'txn', 'lease-grant'])

export class ChainfireCalls {
  readonly #outside: Outside
  readonly #options: FaceOptions
  readonly #group: Address
  readonly #expirer: Address
  readonly #writes: Gatherer<Bytes, Done<CommandResult>>
  readonly #keepAlives: Gatherer<LeaseRenewal, KeptAlive>
  readonly #watches: WatchLine

  constructor(outside: Outside, options: FaceOptions) {
    this.#outside = outside
    this.#options = options
    this.#group = address(options.node, 'raft-group', options.group)
    this.#expirer = address(options.node, 'lease-expirer', options.group)
    this.#writes = new Gatherer(outside, writesFit, (gathered) => this.#write(gathered))
    this.#keepAlives = new Gatherer(outside, keepAlivesFit, (gathered) =>
      this.#keepAllAlive(gathered),
    )
    const door = address(options.node, 'watch-door', String(options.shard))
    this.#watches = new WatchLine(outside, door, options.group)
  }

  range(request: RangeRequest, done: Done<RangeResponse>): void {
    const ask = { kind: 'kv.range', request }
    this.#ask(this.#group, ask, done, (message: KvRangeDone) => message.response)
  }

  view(request: TxnRequest, done: Done<TxnResponse>): void {
    const ask = { kind: 'kv.view', request }
    this.#ask(this.#group, ask, done, (message: KvViewDone) => message.response)
  }

  scrubbed(revision: number, done: Done<undefined>): void {
    const ask = { kind: 'kv.scrubbed', revision }
    this.#ask(this.#group, ask, done, (_: KvScrubbedDone) => undefined)
  }

  write(command: Command, done: Done<CommandResult>): void {
    const one = encodable(command)
    if (one === undefined) done({ ok: false, unavailable: 'too-large' })
    else if (BUNDLED.has(command.op)) this.#writes.add(one, one.length, done)
    else this.#write({ items: [one], done: [done] })
  }

  keepAlive(lease: LeaseRenewal, done: KeptAlive): void {
    this.#keepAlives.add(lease, ID_BYTES, done)
  }

  timeToLive(id: bigint, keys: boolean, done: Done<LeaseTimeToLive>): void {
    const ask = { kind: 'lease.time-to-live', id, keys, forwarded: false }
    this.#ask(this.#expirer, ask, done, (message: LeaseTimeToLiveIs) => ({
      ttl: message.ttl,
      grantedTtl: message.grantedTtl,
      owner: message.owner,
      keys: message.keys,
    }))
  }

  leases(done: Done<readonly ListedLease[]>): void {
    this.#ask(this.#expirer, { kind: 'lease.list' }, done, (message: LeaseListIs) => message.leases)
  }

  status(done: (status: GroupStatus) => void): void {
    const { timeoutMs } = this.#options
    this.#outside.askThen(this.#group, { kind: 'group.status' }, timeoutMs, (outcome) => {
      const known = outcome.ok && outcome.message.kind === 'group.status-is'
      done(known ? (outcome.message as GroupStatusIs) : RECOVERING)
    })
  }

  watch(window: number, deliver: (response: WatchResponse) => void): WatchStream {
    return this.#watches.open(window, deliver)
  }

  #keepAllAlive({ items: leases, done }: Gathered<LeaseRenewal, KeptAlive>): void {
    const ask: LeaseKeepAlive = { kind: 'lease.keep-alive', leases, forwarded: false }
    this.#outside.askThen(this.#expirer, ask, this.#options.timeoutMs, (outcome) => {
      const failure = failureOf(outcome)
      if (failure !== undefined) {
        for (const each of done) each(failure)
        return
      }
      const { header, ttls } = (outcome as { readonly message: Message }).message as LeaseRenewed
      for (let i = 0; i < done.length; i++) {
        const [ttl, each] = [ttls[i], done[i] as KeptAlive]
        if (ttl !== undefined) each({ ok: true, header, value: { ttl } })
        // It waits for something, and must not make the others wait.
        else this.#keepAllAlive({ items: [leases[i] as LeaseRenewal], done: [each] })
      }
    })
  }

  #write({ items, done }: Gathered<Bytes, Done<CommandResult>>): void {
    if (items.length > 1) {
      this.#askForAll({ kind: 'kv.write', command: bundleOf(items) }, done)
      return
    }
    const ask: KvWrite = { kind: 'kv.write', command: items[0] as Bytes }
    this.#ask(this.#group, ask, done[0] as Done<CommandResult>, (it: KvWriteDone) => it.result)
  }

  #askForAll(ask: KvWrite, done: readonly Done<CommandResult>[]): void {
    this.#outside.askThen(this.#group, ask, this.#options.timeoutMs, (outcome) => {
      const failure = failureOf(outcome)
      if (failure !== undefined) {
        for (const each of done) each(failure)
        return
      }
      const { term, results } = (outcome as { readonly message: Message }).message as KvBundleDone
      for (let i = 0; i < done.length; i++) {
        const { revision, result } = results[i] as KvBundled
        const header = { revision, term }
        const told: Outcome<CommandResult> =
          result.op === 'error'
            ? { ok: false, header, error: result.error }
            : { ok: true, header, value: result }
        ;(done[i] as Done<CommandResult>)(told)
      }
    })
  }

  #ask<M extends { readonly header: { readonly revision: number; readonly term: number } }, T>(
    to: Address,
    message: Message,
    done: Done<T>,
    value: (answer: M & Message) => T,
  ): void {
    this.#outside.askThen(to, message, this.#options.timeoutMs, (outcome) => {
      const failure = failureOf(outcome)
      if (failure !== undefined) {
        done(failure)
        return
      }
      const answer = (outcome as { readonly message: Message }).message as M & Message
      done({ ok: true, header: answer.header, value: value(answer) })
    })
  }
}

/** Undefined if the command exceeds a limit of the log format: its size, its operation count or its nesting depth. */
function encodable(command: Command): Bytes | undefined {
  try {
    return encodeCommand(command)
  } catch (error) {
    if (error instanceof MalformedMessage) return undefined
    throw error
  }
}

type Failure = Extract<Outcome<never>, { readonly ok: false }>

function failureOf(outcome: AskOutcome): Failure | undefined {
  if (!outcome.ok) return { ok: false, unavailable: unavailable(outcome.reason) }
  const { message } = outcome
  if (message.kind === 'kv.refused') {
    return { ok: false, unavailable: (message as KvRefused).reason }
  }
  if (message.kind !== 'kv.failed') return undefined
  const { header, error } = message as KvFailed
  return { ok: false, header, error }
}

/** `failed`: the actor died with the question in hand, and what it had proposed may yet be committed. */
function unavailable(reason: 'timeout' | 'overloaded' | 'unreachable' | 'failed') {
  if (reason === 'unreachable') return 'no-leader'
  return reason === 'failed' ? 'leader-changed' : reason
}

export function chainfireFace(outside: Outside, options: FaceOptions): Chainfire {
  const calls = new ChainfireCalls(outside, options)
  return {
    range: (request) => new Promise((done) => calls.range(request, done)),
    view: (request) => new Promise((done) => calls.view(request, done)),
    scrubbed: (revision) => new Promise((done) => calls.scrubbed(revision, done)),
    write: (command) => new Promise((done) => calls.write(command, done)),
    keepAlive: (id, owner) => new Promise((done) => calls.keepAlive({ id, owner }, done)),
    timeToLive: (id, keys) => new Promise((done) => calls.timeToLive(id, keys, done)),
    leases: () => new Promise((done) => calls.leases(done)),
    status: () => new Promise((done) => calls.status(done)),
    watch: (window, deliver) => calls.watch(window, deliver),
  }
}
