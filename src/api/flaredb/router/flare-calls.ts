/**
 * FlareDB over this node's own view of the cluster, with callbacks, which run on the shard's turns: finds
 * regions, forwards, pages, splits batches. Holds nothing that cannot be lost. `face.ts` is the same with
 * promises.
 */

import type { Bytes } from '../../../base/bytes.ts'
import { compareBytes } from '../../../base/bytes.ts'
import type { NodeName } from '../../../base/ids.ts'
import { NO_ROWS } from '../../../core/region/packed-rows.ts'
import type {
  FoundRow,
  Namespace,
  NamespaceId,
  NamespaceMode,
  SessionMark,
  Timestamp,
  WriteOp,
} from '../../../core/region/types.ts'
import type { TxnMutation } from '../../../core/txn/types.ts'
import type { Outside } from '../../../runtime/outside.ts'
import { AdminCalls, nameOf } from './admin-calls.ts'
import { Attempt } from './attempt.ts'
import { CommandCalls } from './command-calls.ts'
import { DigestCalls } from './digest-calls.ts'
import { Directory } from './directory.ts'
import { DriverCalls } from './driver-calls.ts'
import { type EventualBatch, EventualCalls, type EventualPart } from './eventual-calls.ts'
import type { Committed, NamedMutation } from './flare.ts'
import { LockCalls } from './lock-calls.ts'
import { bad, type Done, good, type Outcome } from './outcome.ts'
import {
  type Checksum,
  ReadCalls,
  type ScanPage,
  type ScanRange,
  type ScanRequest,
} from './read-calls.ts'
import { leadersOf, replicasOf } from './read-sources.ts'
import { RegionCalls } from './region-calls.ts'
import { StampCalls, type Stamps } from './stamps.ts'
import type { Story } from './story.ts'
import { TxnCalls } from './txn-calls.ts'
import { WatchCalls, type Watching, type WatchListener, type WatchRequest } from './watch-calls.ts'
import { type BatchPart, type Deleted, type PartOutcome, WriteCalls } from './write-calls.ts'
import { WriteRounds } from './write-rounds.ts'

export interface FlareCallsOptions {
  readonly node: NodeName
  /** What a call may take at most, with all its tries. */
  readonly timeoutMs: number
}

export type RawScan = Omit<ScanRequest, 'at'>
export type RawBatch = Omit<EventualBatch, 'namespace'>

/** What all calls of a thread share. */
interface Parts {
  readonly outside: Outside
  readonly driver: DriverCalls
  readonly stamps: StampCalls
  readonly directory: Directory
  readonly reads: ReadCalls
  readonly writes: WriteCalls
  readonly txns: TxnCalls
  readonly digests: DigestCalls
  readonly watches: WatchCalls
  readonly eventualReads: ReadCalls
  readonly eventual: EventualCalls
}

export class FlareCalls {
  readonly #parts: Parts
  readonly #timeoutMs: number
  readonly #story: Story | undefined

  constructor(parts: Parts, timeoutMs: number, story: Story | undefined) {
    this.#parts = parts
    this.#timeoutMs = timeoutMs
    this.#story = story
  }

  get admin(): AdminCalls {
    return new AdminCalls(this.#parts, () => this.#attempt())
  }

  static over(outside: Outside, { node, timeoutMs }: FlareCallsOptions): FlareCalls {
    const driver = new DriverCalls(outside, node)
    const stamps = new StampCalls(outside, node)
    const directory = new Directory(outside, driver)
    const regions = new RegionCalls(outside, directory, node)
    const locks = new LockCalls(directory, regions, new CommandCalls(regions), stamps)
    const reads = new ReadCalls({ directory, source: leadersOf(regions), locks, stamps })
    const eventualReads = new ReadCalls({ directory, source: replicasOf(regions), locks, stamps })
    const eventual = new EventualCalls({ directory, regions })
    const rounds = new WriteRounds(outside, regions, stamps)
    const writes = new WriteCalls({ directory, regions, locks, rounds })
    const txns = new TxnCalls({ outside, directory, regions, locks, stamps })
    const digests = new DigestCalls(outside, driver, regions)
    const watches = new WatchCalls({ outside, driver, directory, regions, locks, stamps })
    const strong = { reads, writes, txns, digests, watches }
    const parts = { outside, driver, stamps, directory, ...strong, eventualReads, eventual }
    return new FlareCalls(parts, timeoutMs, undefined)
  }

  /** The same for one who waits no longer than this, and may want to know what the calls met. */
  within(timeoutMs: number, story?: Story): FlareCalls {
    return new FlareCalls(this.#parts, Math.min(timeoutMs, this.#timeoutMs), story)
  }

  get(
    namespace: string,
    keys: readonly Bytes[],
    at: Timestamp | undefined,
    done: Done<readonly FoundRow[]>,
  ): void {
    this.#strong(namespace, done, (id, attempt) =>
      this.#given(at, attempt, done, () => this.#parts.reads.get(id, keys, at, attempt, done)),
    )
  }

  scan(namespace: string, request: ScanRequest, done: Done<ScanPage>): void {
    this.#strong(namespace, done, (id, attempt) => {
      const scan = () => this.#parts.reads.scan(id, request, attempt, done)
      if (isEmpty(request)) done(good({ rows: NO_ROWS, next: undefined }))
      else this.#given(request.at, attempt, done, scan)
    })
  }

  checksum(
    namespace: string,
    range: ScanRange,
    at: Timestamp | undefined,
    done: Done<Checksum>,
  ): void {
    this.#strong(namespace, done, (id, attempt) => {
      const sum = (stamp: Timestamp): void => {
        if (isEmpty(range)) done(good({ rows: 0, bytes: 0, hash: 0n, at: stamp }))
        else this.#parts.reads.checksum(id, range, stamp, attempt, done)
      }
      if (at !== undefined) this.#given(at, attempt, done, () => sum(at))
      else this.#parts.stamps.one(attempt, (stamp) => (stamp.ok ? sum(stamp.value) : done(stamp)))
    })
  }

  write(
    namespace: string,
    op: WriteOp,
    session: SessionMark | undefined,
    done: Done<Exclude<PartOutcome, { readonly type: 'failed' }>>,
  ): void {
    this.batch(namespace, [op], session, (parts) => {
      if (!parts.ok) {
        done(parts)
        return
      }
      const { outcome } = parts.value[0] as BatchPart
      done(outcome.type === 'failed' ? { ok: false, problem: outcome.problem } : good(outcome))
    })
  }

  batch(
    namespace: string,
    ops: readonly WriteOp[],
    session: SessionMark | undefined,
    done: Done<readonly BatchPart[]>,
  ): void {
    this.#strong(namespace, done, (id, attempt) =>
      this.#given(session?.session, attempt, done, () =>
        this.#parts.writes.batch({ namespace: id, ops, session }, attempt, (parts) =>
          done(good(parts)),
        ),
      ),
    )
  }

  deleteRange(namespace: string, range: ScanRange, limit: number, done: Done<Deleted>): void {
    this.#strong(namespace, done, (id, attempt) => {
      if (isEmpty(range)) done(good({ keys: 0, next: undefined }))
      else this.#parts.writes.deleteRange(id, range, limit, attempt, done)
    })
  }

  /** Of an eventual namespace: what some replica has now. */
  rawGet(namespace: string, keys: readonly Bytes[], done: Done<readonly FoundRow[]>): void {
    this.#of('eventual', namespace, done, (id, attempt) =>
      this.#parts.eventualReads.get(id, keys, undefined, attempt, done),
    )
  }

  rawScan(namespace: string, request: RawScan, done: Done<ScanPage>): void {
    this.#of('eventual', namespace, done, (id, attempt) => {
      const scan: ScanRequest = { ...request, at: undefined }
      if (isEmpty(request)) done(good({ rows: NO_ROWS, next: undefined }))
      else this.#parts.eventualReads.scan(id, scan, attempt, done)
    })
  }

  /** Each key for itself; says what became of those that lie in one region. */
  rawBatch(namespace: string, batch: RawBatch, done: Done<readonly EventualPart[]>): void {
    this.#of('eventual', namespace, done, (id, attempt) =>
      this.#parts.eventual.batch({ namespace: id, ...batch }, attempt, (parts) =>
        done(good(parts)),
      ),
    )
  }

  /** Goes on until it is closed, or ends. Its patience is for each region, as often as one is out of reach. */
  watch(namespace: string, request: WatchRequest, listener: WatchListener): Watching {
    const run = this.#parts.watches.open(request, this.#timeoutMs, listener)
    const begun = (since: Outcome<Timestamp>, id: NamespaceId): void => {
      if (since.ok) run.begin(id, since.value)
      else run.end(since.problem)
    }
    const refused = (outcome: Outcome<never>): void => {
      if (!outcome.ok) run.end(outcome.problem)
    }
    this.#strong(namespace, refused, (id, attempt) => {
      const { stamps } = this.#parts
      const { since } = request
      if (isEmpty(request)) run.end({ reason: 'invalid', text: 'the range is empty' })
      else if (since === undefined) stamps.one(attempt, (drawn) => begun(drawn, id))
      else stamps.given(since, attempt, (told) => begun(told, id))
    })
    return run
  }

  stamps(count: number, done: Done<Stamps>): void {
    this.#parts.stamps.draw(count, this.#attempt(), done)
  }

  /** Reads nothing: `start` says at which timestamp it was done. */
  commit(start: Timestamp, mutations: readonly NamedMutation[], done: Done<Committed>): void {
    const attempt = this.#attempt()
    this.#numbered(mutations, new Map(), (numbered) => {
      if (!numbered.ok) {
        done(numbered)
        return
      }
      this.#given(start, attempt, done, () =>
        this.#parts.txns.commit(start, numbered.value, attempt, (outcome) =>
          done(outcome.type === 'undetermined' ? OPEN : good(outcome)),
        ),
      )
    })
  }

  /** What a client gives as a timestamp must be one. */
  #given<T>(stamp: Timestamp | undefined, attempt: Attempt, done: Done<T>, run: () => void): void {
    if (stamp === undefined) run()
    else this.#parts.stamps.given(stamp, attempt, (told) => (told.ok ? run() : done(told)))
  }

  #attempt(): Attempt {
    return new Attempt(this.#parts.outside, this.#timeoutMs, this.#story)
  }

  /** Namespaces by their numbers; all must be strong. */
  #numbered(
    mutations: readonly NamedMutation[],
    ids: Map<string, NamespaceId>,
    done: Done<readonly TxnMutation[]>,
  ): void {
    const unknown = mutations.find(({ namespace }) => !ids.has(namespace))?.namespace
    if (unknown === undefined) {
      const idOf = (name: string) => ids.get(name) as NamespaceId
      done(good(mutations.map((it) => ({ ...it, namespace: idOf(it.namespace) }))))
      return
    }
    this.#strong(unknown, done, (id) => this.#numbered(mutations, ids.set(unknown, id), done))
  }

  /** What only a strong namespace has. */
  #strong<T>(name: string, done: Done<T>, run: (id: NamespaceId, attempt: Attempt) => void): void {
    this.#of('strong', name, done, run)
  }

  #of<T>(
    mode: NamespaceMode,
    name: string,
    done: Done<T>,
    run: (id: NamespaceId, attempt: Attempt) => void,
  ): void {
    const attempt = this.#attempt()
    const { directory } = this.#parts
    const judge = (found: Outcome<Namespace>, otherwise: (namespace: Namespace) => void): void => {
      if (found.ok) this.#story?.in(found.value.name)
      if (!found.ok) done(found)
      else if (found.value.mode === mode || found.value.to === mode) run(found.value.id, attempt)
      else otherwise(found.value)
    }
    const refuse = (namespace: Namespace) => done(bad('namespace-mode', otherMode(namespace)))
    directory.namespace(nameOf(name), attempt, (known) =>
      judge(known, () =>
        directory.namespaceAnew(nameOf(name), attempt, (found) => judge(found, refuse)),
      ),
    )
  }
}

const OPEN = bad(
  'undetermined',
  'the answer to this commit was lost: it may have been done or not; read before writing again',
)

const isEmpty = ({ from, to }: ScanRange): boolean => to.length > 0 && compareBytes(from, to) >= 0

const otherMode = ({ name, mode }: Namespace): string =>
  mode === 'eventual'
    ? `namespace ${name} is eventual: versions, compare-and-swap and transactions need a strong one; ` +
      'use KvRaw, or another namespace'
    : `namespace ${name} is strong: KvRaw is for eventual ones; use Kv or KvCas, or another namespace`
