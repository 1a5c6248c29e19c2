/**
 * Reconstructs the committed versions of every FlareDB key from durable writes, without querying
 * any actor, and checks that all disks agree on them.
 */

import type { Bytes } from '../../../../src/base/bytes.ts'
import type { VersionRow } from '../../../../src/core/flaredb/region/rows.ts'
import type { StoreOp } from '../../../../src/storage/store.ts'
import type { Violation } from '../../report.ts'
import { readVersionRow } from '../../world/decoders.ts'
import { sameBytes } from '../keys.ts'
import { keyText } from '../timeline.ts'

const DATA = 0x64
const VERSIONS = 0x77
const ROW_TYPE_OFFSET = 5

/** A committed put or delete. */
interface CommittedVersion {
  readonly namespace: number
  readonly key: string
  /** Unix time in milliseconds, or 0 for never. */
  readonly expiryMs: number
  readonly commitTs: bigint
  /** Undefined for a deletion. */
  readonly value: string | undefined
}

/** Returns the ID of a version row's namespace, or undefined for any other row. */
export const versionNamespace = (row: Uint8Array): number | undefined =>
  row[0] === DATA && row[ROW_TYPE_OFFSET] === VERSIONS
    ? new DataView(row.buffer, row.byteOffset + 1, 4).getUint32(0)
    : undefined

interface SeenRow {
  readonly namespace: number
  row: VersionRow
  readonly disk: string
}

export class VersionObserver {
  readonly violations: Violation[] = []
  /** By namespace, key and commit timestamp. */
  readonly #rows = new Map<string, SeenRow>()

  onDurable(disk: string, op: StoreOp, atUs: number): void {
    const namespace = versionNamespace(op.key)
    if (op.type !== 'put' || namespace === undefined) return
    const name = keyText(op.key)
    const row = readVersionRow([op.key, op.value])
    const seen = this.#rows.get(name)
    if (seen === undefined) this.#rows.set(name, { namespace, row, disk })
    else if (isReduced(seen.row, row) || isSame(seen.row, row)) seen.row = row
    else if (!isReduced(row, seen.row)) {
      const message = `version ${row.commitTs} of ${keyText(row.key)} is ${formatRow(row)} on ${disk}, but ${formatRow(seen.row)} on ${seen.disk}`
      this.violations.push({ invariant: 'region.replicas', message, atUs })
    }
  }

  /** Yields every put and delete that has been on any disk. */
  *all(): Generator<CommittedVersion> {
    for (const { namespace, row } of this.#rows.values()) {
      const { kind, commitTs, expiryMs } = row
      if (kind !== 'put' && kind !== 'delete') continue
      const value = kind === 'put' ? keyText(row.value) : undefined
      yield { namespace, key: keyText(row.key), commitTs, value, expiryMs }
    }
  }
}

/**
 * Garbage collection reduces a superseded primary to its commit record. A slow disk can store the
 * full row after another has stored the reduced one.
 */
const isReduced = (before: VersionRow, now: VersionRow): boolean =>
  before.kind === 'lock' && before.isPrimary && now.isPrimary && before.startTs === now.startTs

/** Ignores the rollback flag, the only field of a version that can change. */
function isSame(a: VersionRow, b: VersionRow): boolean {
  return (
    a.kind === b.kind &&
    a.startTs === b.startTs &&
    a.isPrimary === b.isPrimary &&
    a.expiryMs === b.expiryMs &&
    sameBytes(a.value as Bytes, b.value as Bytes)
  )
}

const formatRow = ({ kind, startTs, isPrimary, expiryMs, value }: VersionRow): string =>
  `${kind} ${keyText(value)} from ${startTs}, ${isPrimary ? 'primary, ' : ''}expires at ${expiryMs}`
