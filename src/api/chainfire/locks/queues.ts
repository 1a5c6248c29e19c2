/**
 * The queue behind a lock or an election, in the layout of etcd's `concurrency` package: each
 * candidate has the key `NAME/LEASE`, and the key with the lowest create revision wins. All state is
 * in the keys, so these calls and clients that use KV and Watch directly can share a queue.
 */

import { assert, must } from '../../../base/assert.ts'
import { type Bytes, EMPTY, equalBytes } from '../../../base/bytes.ts'
import type {
  CommandResult,
  KeyValue,
  RequestOp,
  TxnRequest,
  TxnResponse,
} from '../../../core/chainfire/kv/types.ts'
import { Code, Status } from '../../../rpc/grpc/status.ts'
import { statusOf } from '../errors.ts'
import type { Chainfire, Header, Outcome } from '../router/chainfire.ts'
import { nextChange } from './next-change.ts'
import {
  type Candidate,
  ifCreatedAt,
  ifWaiting,
  keyOf,
  oldestIn,
  predecessorIn,
  put,
  queueOf,
  rangeOf,
  read,
  remove,
  type Span,
  single,
} from './requests.ts'

/** With etcd's texts and codes. */
export const QUEUE_ERRORS = {
  sessionExpired: new Status(Code.UNKNOWN, 'mutex: session is expired'),
  notLeader: new Status(Code.UNKNOWN, 'election: not leader'),
  noLeader: new Status(Code.UNKNOWN, 'election: no leader'),
  canceled: new Status(Code.CANCELLED, 'context canceled'),
} as const

const RETRY_MS = 200
/** Enough for several elections. */
const MAX_WITHDRAW_RETRIES = 50

export interface QueueDeps {
  readonly chainfire: Pick<Chainfire, 'range' | 'readTxn' | 'watch'>
  /** Proposes a transaction, with the caller's permissions on leases. */
  write(request: TxnRequest): Promise<Outcome<CommandResult> | Status>
  sleep(ms: number): Promise<void>
}

export interface Winner extends Candidate {
  readonly header: Header
}

export interface Leader {
  readonly header: Header
  readonly kv: KeyValue
}

interface Written extends TxnResponse {
  readonly header: Header
}

interface Entry extends Winner {
  readonly value: Bytes
  readonly isFirst: boolean
}

/**
 * A call that waits survives leader changes and compactions. If its signal aborts before it has won,
 * it removes its key before it resolves.
 */
export class Queues {
  readonly #deps: QueueDeps

  constructor(deps: QueueDeps) {
    this.#deps = deps
  }

  /** The key held the lock at the revision of the returned header. */
  async lock(name: Bytes, lease: bigint, signal: AbortSignal): Promise<Winner | Status> {
    const entry = await this.#enter(name, lease, EMPTY)
    if (entry instanceof Status || entry.isFirst) return entry
    const header = await this.#waitOrWithdraw(queueOf(name), entry, signal)
    if (header === undefined) return QUEUE_ERRORS.sessionExpired
    return header instanceof Status ? header : { ...entry, header }
  }

  async unlock(key: Bytes): Promise<Header | Status> {
    return headerIn(await this.#write({ compare: [], success: [remove(key)], failure: [] }))
  }

  /** As in etcd, the returned header is from the start of the campaign. */
  async campaign(
    name: Bytes,
    lease: bigint,
    value: Bytes,
    signal: AbortSignal,
  ): Promise<Winner | Status> {
    const entry = await this.#enter(name, lease, value)
    if (entry instanceof Status) return entry
    if (!equalBytes(entry.value, value)) {
      const proclaimed = await this.proclaim(entry, lease, value)
      if (proclaimed instanceof Status) return proclaimed
    }
    if (entry.isFirst) return entry
    const header = await this.#waitOrWithdraw(queueOf(name), entry, signal)
    if (header === undefined) return QUEUE_ERRORS.notLeader
    return header instanceof Status ? header : entry
  }

  async proclaim(leader: Candidate, lease: bigint, value: Bytes): Promise<Header | Status> {
    const written = await this.#write(ifCreatedAt(leader, [put(leader.key, value, lease)]))
    if (written instanceof Status) return written
    return written.succeeded ? written.header : QUEUE_ERRORS.notLeader
  }

  async resign(leader: Candidate): Promise<Header | Status> {
    return headerIn(await this.#write(removalOf(leader)))
  }

  async leader(name: Bytes): Promise<Leader | Status> {
    const outcome = await this.#deps.chainfire.range(oldestIn(queueOf(name)))
    if (!outcome.ok) return statusOf(outcome)
    const [kv] = outcome.value.kvs
    return kv ? { header: outcome.header, kv } : QUEUE_ERRORS.noLeader
  }

  /** Reports the leader, each of its values, and its successors. Resolves to the reason for its end. */
  async observe(
    name: Bytes,
    report: (leader: Leader) => Promise<void> | void,
    signal: AbortSignal,
  ): Promise<Status> {
    const { chainfire } = this.#deps
    const queue = queueOf(name)
    let reportedRevision = 0
    for (;;) {
      const found = await this.#read(() => chainfire.range(oldestIn(queue)), signal)
      if (found instanceof Status) return found
      let { header } = found
      let [kv] = found.value.kvs
      for (;;) {
        // After a compaction, the read returns the value that was reported last.
        if (kv && kv.modRevision !== reportedRevision) await report({ header, kv })
        reportedRevision = kv?.modRevision ?? 0
        const query = { spans: [kv ? single(kv.key) : queue], afterRevision: header.revision }
        const change = await nextChange(chainfire, query, signal)
        if (change?.event.type !== 'put') break
        header = change.header
        kv = change.event.kv
      }
    }
  }

  /** Creates the lease's key unless it exists. */
  async #enter(name: Bytes, lease: bigint, value: Bytes): Promise<Entry | Status> {
    const key = keyOf(name, lease)
    const first = read({ ...oldestIn(queueOf(name)), keysOnly: true })
    const create: readonly RequestOp[] = [put(key, value, lease), first]
    const written = await this.#write(
      ifCreatedAt({ key, createRevision: 0 }, create, [read(rangeOf(single(key))), first]),
    )
    if (written instanceof Status) return written
    const { header, succeeded } = written
    const existing = succeeded ? undefined : must(pairIn(written, 0), 'the key exists')
    const createRevision = existing?.createRevision ?? header.revision
    const isFirst = pairIn(written, 1)?.createRevision === createRevision
    return { header, key, createRevision, value: existing?.value ?? value, isFirst }
  }

  async #waitOrWithdraw(
    queue: Span,
    candidate: Candidate,
    signal: AbortSignal,
  ): Promise<Header | Status | undefined> {
    const result = await Promise.race([cancellation(signal), this.#wait(queue, candidate, signal)])
    if (result instanceof Status) await this.#withdraw(queue, candidate)
    return result
  }

  /** Resolves to a header at which the candidate is the oldest key, or to undefined if it is gone. */
  async #wait(
    queue: Span,
    candidate: Candidate,
    signal: AbortSignal,
  ): Promise<Header | Status | undefined> {
    const { chainfire } = this.#deps
    // One snapshot shows both that the candidate's lease still lives and that no key is older.
    const request = ifCreatedAt(candidate, [read(predecessorIn(queue, candidate))])
    for (;;) {
      const found = await this.#read(() => chainfire.readTxn(request), signal)
      if (found instanceof Status) return found
      if (!found.value.succeeded) return undefined
      const predecessor = pairIn(found.value, 0)
      if (predecessor === undefined) return found.header
      // Watching only the predecessor wakes one waiter per release.
      const spans = [single(predecessor.key), single(candidate.key)]
      const afterRevision = found.header.revision
      await nextChange(chainfire, { spans, afterRevision, only: 'delete' }, signal)
    }
  }

  async #withdraw(queue: Span, candidate: Candidate): Promise<void> {
    let request = removalOf(candidate)
    for (let retry = 0; retry <= MAX_WITHDRAW_RETRIES; retry++) {
      const outcome = await this.#deps.write(request)
      if (outcome instanceof Status || !isTransient(outcome)) return
      await this.#deps.sleep(RETRY_MS)
      // By now the client may have called again with the same lease, and won with this key.
      request = ifWaiting(queue, candidate, removalOf(candidate))
    }
  }

  /** Repeats a read until the cluster can serve it. */
  async #read<T>(
    attempt: () => Promise<Outcome<T>>,
    signal: AbortSignal,
  ): Promise<{ readonly header: Header; readonly value: T } | Status> {
    while (!signal.aborted) {
      const outcome = await attempt()
      if (outcome.ok) return outcome
      if (!isTransient(outcome)) return statusOf(outcome)
      await this.#deps.sleep(RETRY_MS)
    }
    return QUEUE_ERRORS.canceled
  }

  async #write(request: TxnRequest): Promise<Written | Status> {
    const outcome = await this.#deps.write(request)
    if (outcome instanceof Status) return outcome
    if (!outcome.ok) return statusOf(outcome)
    if (outcome.value.op === 'error') return statusOf(outcome.value)
    assert(outcome.value.op === 'txn', 'the result is a transaction')
    return { header: outcome.header, ...outcome.value.response }
  }
}

const removalOf = (candidate: Candidate): TxnRequest =>
  ifCreatedAt(candidate, [remove(candidate.key)])

const headerIn = (written: Written | Status): Header | Status =>
  written instanceof Status ? written : written.header

function pairIn({ responses }: TxnResponse, index: number): KeyValue | undefined {
  const response = responses[index]
  assert(response?.op === 'range', 'the response is a range')
  return response.response.kvs[0]
}

const isTransient = (outcome: Outcome<unknown>): boolean =>
  'unavailable' in outcome &&
  /^(no-leader|leader-changed|overloaded|timeout)/.test(outcome.unavailable)

const cancellation = (signal: AbortSignal): Promise<Status> =>
  new Promise((resolve) => {
    if (signal.aborted) resolve(QUEUE_ERRORS.canceled)
    else signal.addEventListener('abort', () => resolve(QUEUE_ERRORS.canceled), { once: true })
  })
