/**
 * Reconstructs the committed versions of every FlareDB key from durable writes, without querying
 * any actor, and checks that all disks agree on them.
 */

import type { Bytes } from '../../../../src/base/bytes.ts'
import type { VersionRow } from '../../../../src/core/flaredb/region/rows.ts'
import type { StoreOp } from '../../../../src/storage/store.ts'
import type { Violation } from '../../report.ts'
import { readVersionKey, readVersionRow } from '../../world/decoders.ts'
import { sameBytes } from '../keys.ts'
import { keyText } from '../timeline.ts'

const DATA = 0x64
const VERSIONS = 0x77
const ROW_TYPE_OFFSET = 5

/** A committed put or delete. */
export interface CommittedVersion {
  /** Unix time in milliseconds, or 0 for never. */
  readonly expiryMs: number
  readonly commitTs: bigint
  /** Undefined for a deletion. */
  readonly value: string | undefined
}

/** Prefixes the keys of namespaces other than the default one. */
const OTHER_NAMESPACE = '\u0000'

/** Returns the ID of a version row's namespace, or undefined for any other row. */
export const versionNamespace = (row: Uint8Array): number | undefined =>
  row[0] === DATA && row[ROW_TYPE_OFFSET] === VERSIONS
    ? new DataView(row.buffer, row.byteOffset + 1, 4).getUint32(0)
    : undefined

function nameOf(row: Uint8Array, key: string): string {
  return keyIn(versionNamespace(row) ?? 0, key)
}

/** The name under which the observer knows a key of a namespace. */
export const keyIn = (namespace: number, key: string): string =>
  namespace === 1 ? key : `${OTHER_NAMESPACE}${namespace} ${key}`

interface SeenRow {
  row: VersionRow
  readonly disk: string
}

export class VersionObserver {
  readonly violations: Violation[] = []
  readonly #rows = new Map<string, Map<bigint, SeenRow>>()
  readonly #written = new Map<string, readonly CommittedVersion[]>()
  /** The highest version in the default namespace. */
  newest = 0n

  onDurable(disk: string, op: StoreOp, atUs: number): void {
    if (op.type !== 'put' || versionNamespace(op.key) === undefined) return
    const { key, commitTs } = readVersionKey(op.key)
    const name = nameOf(op.key, keyText(key))
    const versions = this.#rows.get(name) ?? new Map<bigint, SeenRow>()
    this.#rows.set(name, versions)
    const row = readVersionRow([op.key, op.value])
    const seen = versions.get(commitTs)
    this.#written.delete(name)
    if (commitTs > this.newest && !name.startsWith(OTHER_NAMESPACE)) this.newest = commitTs
    if (seen === undefined) versions.set(commitTs, { row, disk })
    else if (isReduced(seen.row, row) || isSame(seen.row, row)) seen.row = row
    else if (!isReduced(row, seen.row)) {
      const message = `version ${commitTs} of ${name} is ${formatRow(row)} on ${disk}, but ${formatRow(seen.row)} on ${seen.disk}`
      this.violations.push({ invariant: 'region.replicas', message, atUs })
    }
  }

  keys(): readonly string[] {
    return [...this.#rows.keys()].filter((name) => !name.startsWith(OTHER_NAMESPACE)).sort()
  }

  /** Returns all versions of a key, oldest first. */
  historyOf(key: string): readonly CommittedVersion[] {
    let written = this.#written.get(key)
    if (written === undefined) {
      const rows = [...(this.#rows.get(key)?.values() ?? [])].map(({ row }) => row)
      written = rows
        .filter(({ kind }) => kind === 'put' || kind === 'delete')
        .sort((a, b) => (a.commitTs < b.commitTs ? -1 : 1))
        .map(({ commitTs, kind, value, expiryMs }) => ({
          expiryMs,
          commitTs,
          value: kind === 'put' ? keyText(value) : undefined,
        }))
      this.#written.set(key, written)
    }
    return written
  }

  /** Returns the version that a snapshot at `readTs` sees. */
  at(key: string, readTs: bigint): CommittedVersion | undefined {
    return this.historyOf(key).findLast(({ commitTs }) => commitTs <= readTs)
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
