/**
 * What eventual namespaces hold, as disks show it: every row that ever landed anywhere. One stamp is of one row; no disk
 * goes back to an older one; none takes another store's row from further ahead than its clock ever was.
 */

import { readEventualRow } from '../../../src/actors/flaredb/rows/eventual.ts'
import { FUTURE_MS_MAX } from '../../../src/core/flaredb/eventual/limits.ts'
import { compareStamps, versionOf } from '../../../src/core/flaredb/eventual/stamp.ts'
import type { EventualRow, Stamp } from '../../../src/core/flaredb/eventual/types.ts'
import type { StoreOp } from '../../../src/storage/store.ts'
import { hashBytes } from '../../engine/world/hash.ts'
import type { Finding } from '../../engine/checkers/violation.ts'
import { keyText } from '../../engine/checkers/timeline.ts'

const EVENTUAL = 0x65
/** Between taking a row and its landing. */
const SLACK_MS = 100

export interface LandedRow {
  readonly stamp: Stamp
  readonly version: bigint
  /** Undefined: the key was deleted. */
  readonly value: string | undefined
  readonly atUs: number
}

export class EventualTruth {
  readonly findings: Finding[] = []
  readonly #wallMs: (disk: string) => number
  /** By key. */
  readonly #rows = new Map<string, Map<string, LandedRow & { readonly hash: number }>>()
  /** By disk and row. */
  readonly #present = new Map<string, Stamp>()
  readonly #latestMs = new Map<string, number>()
  /** Who wrote a stamp's first row. */
  readonly #homes = new Map<number, string>()

  constructor(wallMs: (disk: string) => number) {
    this.#wallMs = wallMs
  }

  landed(disk: string, op: StoreOp, atUs: number): void {
    if (op.key[0] !== EVENTUAL) return
    const place = `${disk} ${keyText(op.key)}`
    if (op.type === 'delete') {
      this.#present.delete(place)
      return
    }
    const row = readEventualRow([op.key, op.value])
    const before = this.#present.get(place)
    this.#present.set(place, row.stamp)
    if (before !== undefined && compareStamps(row.stamp, before) < 0) {
      this.#report('order', `${disk} goes from ${told(before)} back to ${tell(row)}`, atUs)
    }
    this.#note(disk, row, hashBytes(op.value), atUs)
    this.#future(disk, row, atUs)
  }

  keys(): readonly string[] {
    return [...this.#rows.keys()].sort()
  }

  of(key: string): readonly LandedRow[] {
    return [...(this.#rows.get(key)?.values() ?? [])]
  }

  /** What all replicas must come to. */
  latest(key: string): LandedRow | undefined {
    let latest: LandedRow | undefined
    for (const row of this.of(key)) {
      if (latest === undefined || compareStamps(row.stamp, latest.stamp) > 0) latest = row
    }
    return latest
  }

  #note(disk: string, row: EventualRow, hash: number, atUs: number): void {
    const name = keyText(row.key)
    const rows = this.#rows.get(name) ?? new Map()
    this.#rows.set(name, rows)
    const seen = rows.get(told(row.stamp))
    if (seen !== undefined) {
      if (seen.hash !== hash) this.#report('stamps', `two rows bear ${tell(row)}`, atUs)
      return
    }
    if (!this.#homes.has(row.stamp.writer)) this.#homes.set(row.stamp.writer, disk)
    const value = row.kind === 'put' ? keyText(row.value) : undefined
    const { stamp } = row
    rows.set(told(stamp), { stamp, version: versionOf(stamp), value, atUs, hash })
  }

  #future(disk: string, row: EventualRow, atUs: number): void {
    const latestMs = Math.max(this.#latestMs.get(disk) ?? 0, this.#wallMs(disk))
    this.#latestMs.set(disk, latestMs)
    const { ms, writer } = row.stamp
    // Carried through the log, stamped as it was committed by the oracle's clock.
    if (writer === CARRIED) return
    if (this.#homes.get(writer) === disk || ms <= latestMs + FUTURE_MS_MAX + SLACK_MS) return
    this.#report('future', `${disk} takes ${tell(row)}, ${ms - latestMs} ms ahead`, atUs)
  }

  #report(promise: string, sentence: string, atUs: number): void {
    this.findings.push({ promise: `eventual.${promise}`, sentence, atUs })
  }
}

const CARRIED = 0

const told = ({ ms, counter, writer }: Stamp): string => `${ms}.${counter} by ${writer}`
const tell = ({ key, stamp, kind, value }: EventualRow): string =>
  `${keyText(key)} ${kind} ${keyText(value)} at ${told(stamp)}`
