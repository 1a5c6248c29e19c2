/**
 * Ranges and read-only transactions. A linearizable read waits for a read index and then runs like a
 * serializable one: it walks the key index in steps, and then gets the values from the cache or disk.
 */

import type { ReadScan } from '../../../core/chainfire/kv/range.ts'
import { isSerializable } from '../../../core/chainfire/kv/read-txn.ts'
import type { KvError } from '../../../core/chainfire/kv/types.ts'
import type { Caller } from '../../../runtime/index.ts'
import { type KvFailure, type RejectionReason, type RevisionHeader, refused } from '../schemas.ts'
import type { GroupHandlers } from './protocol.ts'
import type { Replica } from './replica.ts'
import type { Values } from './values.ts'

type ReadCaller<Response> = Caller<{ header: RevisionHeader; response: Response }, KvFailure>

/** A walk of the index that needs more than one step. */
interface LongScan {
  readonly scan: ReadScan<unknown>
  readonly caller: Caller<never, KvFailure>
  finish(): void
}

/** A scan yields to other requests after this many keys. */
const KEYS_PER_STEP = 2000

export class Reads {
  readonly #replica: Replica
  readonly #values: Values
  readonly #longScans: LongScan[] = []

  constructor(replica: Replica, values: Values) {
    this.#replica = replica
    this.#values = values
  }

  readonly handlers: GroupHandlers<'range' | 'read-txn' | 'confirm-leader' | 'lease-keys'> = {
    range: ({ request }, caller) =>
      this.#read(request.serializable, caller, () => this.#replica.kv.beginRange(request)),
    'read-txn': ({ request }, caller) =>
      this.#read(isSerializable(request), caller, () =>
        this.#replica.kv.beginReadTxn(request, this.#values.reader()),
      ),
    'confirm-leader': (_, caller) => this.#confirmLeader(caller),
    'lease-keys': ({ id }, caller) =>
      caller.replyNow({ header: this.#replica.header(), keys: this.#replica.kv.leaseKeys(id) }),
  }

  /** Runs one step of the scan that has waited longest. */
  continueScan(): void {
    const next = this.#longScans.shift()
    if (next === undefined) return
    if (next.scan.step(KEYS_PER_STEP)) next.finish()
    else this.#longScans.push(next)
    if (this.#longScans.length > 0) this.#replica.host.scheduleFlush()
  }

  /** Call it before a snapshot replaces the store. Reads that have not started yet keep waiting. */
  abort(): void {
    for (const { scan, caller } of this.#longScans.splice(0)) {
      scan.release()
      caller.rejectNow(refused('no-leader'))
    }
  }

  get #isOverloaded(): boolean {
    const { host, options } = this.#replica
    return host.pendingReads + this.#longScans.length >= options.limits.maxWaiting
  }

  #read<Response>(
    serializable: boolean,
    caller: ReadCaller<Response>,
    begin: () => ReadScan<Response> | KvError,
  ): void {
    const { host } = this.#replica
    if (serializable) {
      if (host.intact) this.#run(begin(), caller)
      else caller.rejectNow(refused('no-leader'))
    } else if (this.#isOverloaded) {
      caller.rejectNow(refused('overloaded'))
    } else {
      const deadlineMs = this.#replica.deadlineMs()
      host.readIndex({
        deadlineMs,
        canRetry: () => true,
        onReady: () => this.#run(begin(), caller),
        onFailure: () => caller.rejectNow(refused(this.#replica.timeoutReason(deadlineMs))),
      })
    }
  }

  #run<Response>(scan: ReadScan<Response> | KvError, caller: ReadCaller<Response>): void {
    if (typeof scan === 'string') {
      caller.rejectNow({ type: 'failed', header: this.#replica.header(), error: scan })
    } else if (scan.done || scan.step(KEYS_PER_STEP)) {
      this.#finish(scan, caller)
    } else {
      this.#longScans.push({ scan, caller, finish: () => this.#finish(scan, caller) })
      this.#replica.host.scheduleFlush()
    }
  }

  #finish<Response>(scan: ReadScan<Response>, caller: ReadCaller<Response>): void {
    const header = this.#replica.header()
    this.#values.get(scan.rows, (values) => {
      scan.release()
      if (values === undefined) caller.rejectNow(refused('no-leader'))
      else caller.replyNow({ header, response: scan.finish(values) })
    })
  }

  #confirmLeader(caller: Caller<RevisionHeader, RejectionReason>): void {
    const { host } = this.#replica
    const reply = (term: number) => caller.replyNow({ term, revision: this.#replica.kv.revision })
    if (!host.isLeader) {
      reply(0)
    } else if (this.#isOverloaded) {
      caller.rejectNow('overloaded')
    } else {
      const deadlineMs = this.#replica.deadlineMs()
      host.readIndex({
        deadlineMs,
        canRetry: () => false,
        onReady: () => reply(host.isLeader ? host.term : 0),
        onFailure: (cause) => {
          if (cause === 'aborted') reply(0)
          else caller.rejectNow(this.#replica.timeoutReason(deadlineMs))
        },
      })
    }
  }
}
