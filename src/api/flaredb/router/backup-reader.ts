/**
 * Reads all namespaces for a backup, one page at a time: strong ones at one timestamp, and eventual
 * ones from any replica. A region rejects a read below its safe point or in the wrong mode, so a backup
 * that completes is consistent. The service safe point only keeps it from failing.
 */

import { type Bytes, EMPTY } from '../../../base/bytes.ts'
import { BACKUP_SERVICE_PREFIX } from '../../../core/flaredb/placement/safe-point.ts'
import type { NamespaceView } from '../../../core/flaredb/placement/types.ts'
import { unpackRows } from '../../../core/flaredb/region/packed-rows.ts'
import type { Namespace, Timestamp } from '../../../core/flaredb/region/types.ts'
import type { FlareRecord } from '../../../formats/backup/records.ts'
import { Backoff } from '../../backoff.ts'
import type { Clients } from './clients.ts'
import { andThen, type Done, errorOutcome, type Failure, type Problem, success } from './outcome.ts'
import { Reader, type ScanPage } from './reader.ts'
import type { TracedBackoff } from './request-trace.ts'

export interface BackupLimits {
  /** The time for one page, including retries. */
  readonly timeoutMs: number
  /** The safe point is held for this long. Only reading renews it, so a stalled backup loses it. */
  readonly holdMs: number
  readonly pageRows: number
}

/** The timeout outlasts several elections, because a failed backup must start again. */
export const BACKUP_LIMITS: BackupLimits = { timeoutMs: 30_000, holdMs: 600_000, pageRows: 2048 }

const RENEWALS_PER_HOLD = 10

/** Receives undefined after the last record. */
type OnRecord = Done<FlareRecord | undefined>

export class BackupReader {
  readonly #clients: Clients
  readonly #limits: BackupLimits
  #timestamp: Timestamp | undefined
  #renewedMs = 0
  /** The namespaces that have not begun, last first. */
  #remaining: NamespaceView[] = []
  #position: { readonly namespace: Namespace; readonly from: Bytes } | undefined

  constructor(clients: Clients, limits: BackupLimits) {
    this.#clients = clients
    this.#limits = limits
  }

  /** One call at a time, and none after a failure. The first one chooses the timestamp. */
  next(done: OnRecord): void {
    const timestamp = this.#timestamp
    const { holdMs } = this.#limits
    if (timestamp === undefined) this.#begin(done)
    else if (this.#clients.external.nowMs() - this.#renewedMs < holdMs / RENEWALS_PER_HOLD)
      this.#read(timestamp, done)
    else this.#hold(timestamp, holdMs, () => this.#read(timestamp, done))
  }

  /** Releases the safe point, which otherwise expires. Not while `next` is in progress. */
  close(): void {
    if (this.#timestamp !== undefined) this.#hold(this.#timestamp, 0, () => {})
  }

  /** The list follows the timestamp, so that it has every namespace that the snapshot has rows of. */
  #begin(done: OnRecord): void {
    const { timestamps, driver } = this.#clients
    const fail = ({ problem }: Failure): void => done(failure('FlareDB', problem, problem.text))
    const list = (timestamp: Timestamp): void =>
      driver.read(
        { kind: 'list-namespaces', name: undefined },
        this.#createBackoff(),
        andThen(fail, ({ namespaces }) => {
          this.#remaining = namespaces.toReversed()
          done(success({ type: 'flare', timestamp }))
        }),
      )
    timestamps.next(
      this.#createBackoff(),
      andThen(fail, (timestamp) => {
        this.#timestamp = timestamp
        this.#hold(timestamp, this.#limits.holdMs, () => list(timestamp))
      }),
    )
  }

  /** A failure is ignored: a driver that is unavailable does not advance the safe point either. */
  #hold(timestamp: Timestamp, ttlMs: number, next: () => void): void {
    const { driver, external } = this.#clients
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

  #read(timestamp: Timestamp, done: OnRecord): void {
    if (this.#position === undefined) {
      const view = this.#remaining.pop()
      this.#position = view && { namespace: view.namespace, from: EMPTY }
      done(success(view && namespaceRecord(view)))
      return
    }
    const { namespace, from } = this.#position
    const { id, name, mode } = namespace
    const readTs = mode === 'strong' ? timestamp : undefined
    const limit = this.#limits.pageRows
    const fail = ({ problem }: Failure): void =>
      done(failure(`namespace ${name}`, problem, explain(problem)))
    const onPage = ({ rows, next }: ScanPage): void => {
      this.#position = next && { namespace, from: next }
      if (rows.count === 0) this.next(done)
      else done(success({ type: 'rows', rows: unpackRows(rows) }))
    }
    new Reader(this.#clients, id, mode, this.#createBackoff()).scan(
      { from, to: EMPTY, limit, reverse: false, keysOnly: false, readTs },
      andThen(fail, onPage),
    )
  }

  #createBackoff(): TracedBackoff {
    return new Backoff(this.#clients.external, this.#limits.timeoutMs)
  }
}

/** During a mode change, the backup has the old mode, and fails if a region has left it. */
function namespaceRecord({ namespace, quota }: NamespaceView): FlareRecord {
  const { id, name, mode, modeEpoch } = namespace
  return { type: 'namespace', id, name, mode, modeEpoch, quota }
}

const failure = (subject: string, { reason }: Problem, cause: string): Failure =>
  errorOutcome(reason, `cannot back up ${subject}: ${cause}`)

function explain({ reason, text }: Problem): string {
  switch (reason) {
    case 'not-found':
      return 'it was dropped during the backup; start the backup again'
    case 'namespace-mode':
      return 'its mode changed during the backup; start the backup again when the change is complete'
    case 'too-old':
      return (
        'its snapshot is no longer available, because the backup stalled, the mode of the namespace ' +
        'changed, or a region was recovered; start the backup again'
      )
    default:
      return text
  }
}
