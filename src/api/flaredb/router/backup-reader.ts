/**
 * Reads all namespaces for a backup, one page at a time: strong ones at one timestamp, and eventual
 * ones from any replica. A region rejects a read below its safe point or in the wrong mode, so a
 * backup without defects is consistent. The service safe point only keeps it from failing.
 *
 * Once a read has failed, it continues one region at a time. The keys that cannot be read in this
 * way come from their most advanced replica, or are left out, and get a defect.
 *
 * A namespace that is dropped or changes its mode meanwhile gets a defect too. A failure would let
 * one tenant prevent the backups of all others.
 */

import { regionActor } from '../../../actors/flaredb/region/protocol.ts'
import { type Bytes, EMPTY } from '../../../base/bytes.ts'
import type { NodeName } from '../../../base/ids.ts'
import { BACKUP_SERVICE_PREFIX } from '../../../core/flaredb/placement/safe-point.ts'
import type { NamespaceView } from '../../../core/flaredb/placement/types.ts'
import { unpackRows } from '../../../core/flaredb/region/packed-rows.ts'
import { RESERVED_NAMESPACE } from '../../../core/flaredb/region/reserved-namespace.ts'
import { composeTs } from '../../../core/flaredb/region/timestamps.ts'
import type { Namespace, NamespaceId, Timestamp } from '../../../core/flaredb/region/types.ts'
import { defectOf } from '../../../formats/backup/defects.ts'
import type { Defect, FlareRecord } from '../../../formats/backup/records.ts'
import { Backoff } from '../../backoff.ts'
import { LinkAwareCaller } from '../../link-aware-caller.ts'
import type { Clients } from './clients.ts'
import {
  andThen,
  type Done,
  errorOutcome,
  type Failure,
  type OnFailure,
  type Problem,
  success,
} from './outcome.ts'
import { isEmptyRange, Reader, type ScanPage } from './reader.ts'
import { mayServe, ReplicaSurvey, type Span } from './replica-survey.ts'
import type { TracedBackoff } from './request-trace.ts'

export interface BackupLimits {
  /** The time for one page, including retries. It halves with each failure. */
  readonly timeoutMs: number
  /** The safe point is held for this long. Only reading renews it, so a stalled backup loses it. */
  readonly holdMs: number
  readonly pageRows: number
}

/** The timeout outlasts several elections, which should not leave a defect. */
export const BACKUP_LIMITS: BackupLimits = { timeoutMs: 10_000, holdMs: 600_000, pageRows: 2048 }

type Listing = Pick<NamespaceView, 'namespace' | 'quota'>

/**
 * Takes the place of the placement driver and the oracle if they are unreachable. `pin` does not
 * need it.
 */
export interface KnownCluster {
  nodes(): readonly NodeName[]
  readonly namespaces: readonly Listing[]
  /** The end of the oracle's window in Unix milliseconds, or 0. */
  readonly windowEndMs: number
}

interface Position {
  readonly namespace: Namespace
  from: Bytes
  /** The span that `from` is in, once a read has failed. */
  span?: Span | undefined
  /** Set if the span is read from one replica: why. */
  cause?: string | undefined
}

const RENEWALS_PER_HOLD = 10
/** Keeps a client that creates one namespace after another from delaying a backup for ever. */
const MAX_BEGIN_ATTEMPTS = 10
const MIN_TIMEOUT_MS = 500
const REPLICA_TIMEOUT_MS = 5000

const NO_ORACLE = 'the timestamp oracle or the placement driver was unreachable'
const NO_QUORUM = 'no majority of its replicas was reachable'
const NO_SNAPSHOT = 'its region, or that of a transaction that locks it, did not serve reads'
const STALLED =
  'its snapshot is no longer available, because the backup stalled; start the backup again'

/** Receives undefined after the last record. */
type OnRecord = Done<FlareRecord | undefined>

export class BackupReader {
  readonly #clients: Clients
  readonly #caller: LinkAwareCaller
  readonly #limits: BackupLimits
  readonly #known: KnownCluster
  readonly #survey: ReplicaSurvey
  #hasBegun = false
  #isDamaged = false
  /** Without it, all rows come from single replicas. */
  #hasDriver = true
  #timeoutMs: number
  #timestamp: Timestamp | undefined
  #renewedMs = 0
  /** Whether the backup has paused for so long that its hold of the safe point has expired. */
  #hasStalled = false
  /** The namespaces that have not begun, last first. Undefined until they are listed. */
  #remaining: Listing[] | undefined
  #position: Position | undefined
  /** The records of the last step that have not been returned. */
  readonly #ready: FlareRecord[] = []

  constructor(clients: Clients, known: KnownCluster, limits: BackupLimits) {
    this.#clients = clients
    this.#caller = new LinkAwareCaller(clients.external)
    this.#known = known
    this.#limits = limits
    this.#timeoutMs = limits.timeoutMs
    this.#survey = new ReplicaSurvey(clients.external, known.nodes)
  }

  /** Chooses the timestamp, or renews its hold if that is due. Not while `next` is in progress. */
  pin(done: () => void): void {
    const { holdMs } = this.#limits
    const ageMs = this.#clients.external.nowMs() - this.#renewedMs
    if (!this.#hasBegun) this.#begin(done)
    else if (ageMs < holdMs / RENEWALS_PER_HOLD) done()
    else {
      this.#hasStalled ||= ageMs >= holdMs
      this.#hold(holdMs, done)
    }
  }

  /** One call at a time, and none after a failure. It includes `pin`. */
  next(done: OnRecord): void {
    const next = () => this.next(done)
    if (this.#ready.length > 0) done(success(this.#ready.shift()))
    else if (!this.#hasBegun) this.#begin(next)
    else if (this.#remaining === undefined) this.#listWithoutDriver(next)
    else this.pin(() => this.#read(done))
  }

  /** Releases the safe point, which otherwise expires. Not while `next` is in progress. */
  close(): void {
    this.#hold(0, () => {})
  }

  /**
   * The list follows the timestamp, so that it has every namespace that the snapshot has rows of.
   * While the coprocessor can use leased timestamps, a later write could be below it, so it begins
   * again.
   *
   * A namespace refuses timestamps from before its creation, and only an earlier list proves that
   * the timestamp is later. So it also begins again if a namespace was not among `listedBefore`.
   */
  #begin(next: () => void, listedBefore: ReadonlySet<NamespaceId> = new Set(), attempt = 1): void {
    const { timestamps, driver, external } = this.#clients
    this.#hasBegun = true
    const fail = (): void => {
      this.#hasDriver = false
      next()
    }
    const list = (timestamp: Timestamp, leaseMs: number): void =>
      driver.read(
        { kind: 'list-namespaces', name: undefined },
        this.#createBackoff(),
        andThen(fail, ({ namespaces }) => {
          const usesLeases = namespaces.some(
            ({ namespace }) => namespace.id === RESERVED_NAMESPACE.id,
          )
          const listed = new Set(namespaces.map(({ namespace }) => namespace.id))
          const beginAgain = () => this.#begin(next, listed, attempt + 1)
          if (usesLeases && leaseMs > 0) {
            if (!external.after(leaseMs, beginAgain)) fail()
            return
          }
          if (attempt < MAX_BEGIN_ATTEMPTS && [...listed].some((id) => !listedBefore.has(id))) {
            beginAgain()
            return
          }
          this.#remaining = namespaces.toReversed()
          this.#ready.push({ type: 'flare', timestamp })
          this.#hold(this.#limits.holdMs, next)
        }),
      )
    timestamps.snapshot(
      this.#createBackoff(),
      andThen(fail, ({ first, leaseMs }) => {
        this.#timestamp = first
        list(first, leaseMs)
      }),
    )
  }

  #listWithoutDriver(next: () => void): void {
    const { namespaces, windowEndMs } = this.#known
    this.#isDamaged = true
    const timestamp = this.#timestamp ?? composeTs(windowEndMs, 1)
    const defect = defectOf('flare', 'stale', `${NO_ORACLE}, so namespaces may be missing`)
    this.#ready.push({ type: 'flare', timestamp }, { type: 'defect', ...defect })
    this.#survey.refresh(() => {
      const ids = new Set(namespaces.map(({ namespace }) => namespace.id))
      const unknown = this.#survey.namespaces.filter((id) => !ids.has(id))
      this.#remaining = [...namespaces, ...unknown.map(this.#unknownNamespace)].reverse()
      next()
    })
  }

  /** Its record is not in the backup. The rows of either mode can be restored as strong ones. */
  readonly #unknownNamespace = (id: NamespaceId): Listing => {
    let name = id === RESERVED_NAMESPACE.id ? RESERVED_NAMESPACE.name : `unknown-${id}`
    while (this.#known.namespaces.some(({ namespace }) => namespace.name === name)) name += '-0'
    const namespace = { id, name, mode: 'strong', modeEpoch: 0, to: undefined } as const
    return { namespace, quota: { bytes: 0, keys: 0 } }
  }

  /** A failure is ignored: a driver that is unavailable does not advance the safe point either. */
  #hold(ttlMs: number, next: () => void): void {
    const { driver, external } = this.#clients
    const timestamp = this.#timestamp
    if (timestamp === undefined || !this.#hasDriver) {
      next()
      return
    }
    const request = {
      kind: 'update-service-safe-point',
      service: `${BACKUP_SERVICE_PREFIX}${timestamp}`,
      serviceSafePoint: timestamp,
      ttlMs,
    } as const
    driver.read(request, this.#createBackoff(), () => {
      this.#renewedMs = external.nowMs()
      next()
    })
  }

  #read(done: OnRecord): void {
    const position = this.#position
    const next = () => this.next(done)
    if (position === undefined) {
      const view = this.#remaining?.pop()
      this.#position = view && { namespace: view.namespace, from: EMPTY }
      done(success(view && namespaceRecord(view)))
    } else if (this.#isDamaged && position.span === undefined) {
      this.#survey.find(position.namespace.id, position.from, (span) => {
        position.span = span
        position.cause = this.#hasDriver ? (mayServe(span) ? undefined : NO_QUORUM) : NO_ORACLE
        next()
      })
    } else if (position.span === undefined || position.cause === undefined)
      this.#readSnapshot(position, next, done)
    else this.#readReplica(position, position.span, next)
  }

  #readSnapshot(position: Position, next: () => void, fail: OnFailure): void {
    const { namespace, from, span } = position
    const { id, name, mode } = namespace
    const timestamp = this.#timestamp
    const readTs = mode === 'strong' ? timestamp : undefined
    const limit = this.#limits.pageRows
    const onFailure = ({ problem }: Failure): void => {
      // A mode change cannot complete while one of its regions is down.
      const isChanging = problem.reason === 'namespace-mode' && namespace.to !== undefined
      const disturbance = isChanging ? undefined : DISTURBANCES[problem.reason]
      if (problem.reason === 'too-old' && this.#hasStalled)
        fail(errorOutcome('too-old', `cannot back up namespace ${name}: ${STALLED}`))
      else if (disturbance !== undefined) {
        this.#skipNamespace(position, disturbance)
        next()
      } else {
        position.cause = isChanging ? 'its mode was being changed' : NO_SNAPSHOT
        this.#onDamage(next)
      }
    }
    new Reader(this.#clients, id, mode, this.#createBackoff()).scan(
      { from, to: span?.to ?? EMPTY, limit, reverse: false, keysOnly: false, readTs },
      andThen(onFailure, (page) => {
        this.#advance(position, page)
        next()
      }),
    )
  }

  /** Lists the rest of a namespace as missing. */
  #skipNamespace({ namespace, from }: Position, reason: string): void {
    const defect = defectOf('flare', 'missing', reason)
    this.#ready.push({ type: 'defect', ...defect, namespace: namespace.name, from })
    this.#position = undefined
  }

  /** Makes sure that the remaining regions do not each take a full timeout. */
  #onDamage(next: () => void): void {
    this.#isDamaged = true
    this.#timeoutMs = Math.max(MIN_TIMEOUT_MS, this.#timeoutMs / 2)
    this.#clients.timestamps.next(this.#createBackoff(), ({ ok }) => {
      this.#hasDriver = ok
      this.#survey.refresh(next)
    })
  }

  #readReplica(position: Position, { to, replicas }: Span, next: () => void): void {
    const { namespace, from, cause } = position
    const [replica, ...others] = replicas
    const addDefect = (state: Defect['state'], reason: string, end = to): void => {
      const range = { namespace: namespace.name, from, to: end }
      this.#ready.push({ type: 'defect', part: 'flare', ...range, state, reason })
    }
    if (replica === undefined) {
      addDefect('missing', 'no replica could be read')
      this.#advance(position, undefined)
      next()
      return
    }
    const peer = regionActor.ref(replica.node, String(replica.status.descriptor.id))
    const page = { from, to, limit: this.#limits.pageRows, readTs: this.#timestamp }
    this.#caller.ask(peer, { kind: 'scan-replica', ...page }, REPLICA_TIMEOUT_MS, (result) => {
      if (result.ok) {
        addDefect('stale', `${cause}; read from ${replica.node}`, result.value.next)
        this.#advance(position, result.value)
      } else position.span = { to, replicas: others }
      next()
    })
  }

  /** Moves past a page, or past the rest of the span. */
  #advance(position: Position, page: ScanPage | undefined): void {
    if (page !== undefined && page.rows.count > 0)
      this.#ready.push({ type: 'rows', rows: unpackRows(page.rows) })
    const to = position.span?.to ?? EMPTY
    if (page?.next !== undefined && !isEmptyRange({ from: page.next, to }))
      position.from = page.next
    else this.#position = to.length > 0 ? { namespace: position.namespace, from: to } : undefined
  }

  #createBackoff(): TracedBackoff {
    return new Backoff(this.#clients.external, this.#timeoutMs)
  }
}

/** During a mode change, the backup has the old mode. */
function namespaceRecord({ namespace, quota }: Listing): FlareRecord {
  const { id, name, mode, modeEpoch } = namespace
  return { type: 'namespace', id, name, mode, modeEpoch, quota }
}

/** These problems concern one namespace, and another backup will not have them. */
const DISTURBANCES: Readonly<Partial<Record<Problem['reason'], string>>> = {
  'not-found': 'it was dropped during the backup',
  'namespace-mode': 'its mode changed during the backup',
  'too-old':
    'its snapshot is no longer available, because the namespace was just created or changed its ' +
    'mode, or a region was recovered',
}
