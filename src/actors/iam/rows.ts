/**
 * Where IAM's records lie in group `system`, and what the ledger itself writes: a head that moves with every change
 * that nodes follow, the last changes for those who follow, and the administrative chain.
 */

import type { Bytes } from '../../base/bytes.ts'
import { sha256 } from '../../base/crypto.ts'
import { type RecordCodec, recordCodec } from '../../base/record-codec.ts'
import {
  bool,
  bytes,
  count,
  extensible,
  list,
  optional,
  type Schema,
  struct,
  text,
} from '../../base/schema.ts'
import {
  beginningOf,
  bodyOf,
  type Head as ChainHead,
  headOf,
  nextLink,
} from '../../core/iam/audit/chain.ts'

/** `iam/<kind>/<id>`: policy, keys, revocations. Every node that decides holds all of it in memory. */
export const FOLLOWED = { from: 'iam/', to: 'iam0' } as const
/** `iam-kept/<kind>/<id>`: read when it is needed. */
export const KEPT = { from: 'iam-kept/', to: 'iam-kept0' } as const
/** `iam-audit/<number>`: one for each administrative change, as links of a hash chain. */
export const ADMIN_CHAIN = { from: 'iam-audit/', to: 'iam-audit0' } as const
/** `iam-log/<number>`: the last changes of what is followed, each with its rows. */
export const CHANGE_LOG = { from: 'iam-log/', to: 'iam-log0' } as const
/** Written by each transaction that writes what is followed, so that these stand in one order. */
export const HEAD_KEY = 'iam/head'
/** Who is further behind reads everything anew. */
export const CHANGES_KEPT = 1_000

export const isFollowed = (key: string): boolean => key.startsWith(FOLLOWED.from)

/** Who changed something, from where and why, as the one who asks the ledger knows it. */
export interface AdminNote {
  /** Milliseconds since 1970. */
  readonly atMs: number
  /** `user/ada`. */
  readonly actor: string
  /** `iam:binding:create`. */
  readonly action: string
  /** `binding/b1`. */
  readonly target: string
  /** The address of the one who asked, or empty. */
  readonly source: string
  /** In the words of the one who asked, or empty. */
  readonly reason: string
}

export interface AdminRecord extends AdminNote {
  /** From 1 on, without gaps. */
  readonly number: number
  readonly rows: readonly ChangedRow[]
}

export interface ChangedRow {
  readonly key: string
  readonly deleted: boolean
  /** What stands there now, where that is no secret. */
  readonly told: string | undefined
}

export interface Head {
  /** Of what is followed, so far. */
  readonly changes: number
  /** Administrative records so far. */
  readonly records: number
  /** Of the last of them: the next one names it. */
  readonly hash: Bytes
}

/** A key and what is to stand there; undefined: nothing. */
export interface LedgerPut {
  readonly key: string
  readonly value: Bytes | undefined
  /** The same for people, if the audit may have it. */
  readonly told?: string
}

export const ROWS_MAX = 1_000
/** Characters in the reason of an administrative change. */
export const REASON_MAX = 1_024
const ROW_KEY_MAX = 1_024
/** Of what a row says: longer texts are cut. */
const TOLD_MAX = 500
const ROW_BYTES_MAX = 1 << 20

const headRecord: RecordCodec<Head> = recordCodec(
  struct({ changes: count, records: count, hash: bytes(32) }),
)
/** What the first administrative record follows. */
export const ADMIN_BEGINNING: ChainHead = beginningOf('admin', sha256)
const NEVER: Head = { changes: 0, records: 0, hash: ADMIN_BEGINNING.hash }
export const headIn = (value: Bytes | undefined): Head =>
  value === undefined ? NEVER : headRecord.decode(value)

/** For those who judge it. Undefined: it is none. */
export function readHead(value: Bytes | undefined): Head | undefined {
  try {
    return headIn(value)
  } catch {
    return undefined
  }
}

export const changeRecord: RecordCodec<readonly LedgerPut[]> = recordCodec(
  list(struct({ key: text(ROW_KEY_MAX), value: optional(bytes(ROW_BYTES_MAX)) }), ROWS_MAX),
)

const changedRow: Schema<ChangedRow> = extensible(
  struct({ key: text(ROW_KEY_MAX), deleted: bool, told: optional(text(TOLD_MAX + 1)) }),
)

const adminRecord: RecordCodec<AdminRecord> = recordCodec(
  struct({
    number: count,
    atMs: count,
    actor: text(512),
    action: text(128),
    target: text(ROW_KEY_MAX),
    source: text(64),
    reason: text(REASON_MAX),
    rows: list(changedRow, ROWS_MAX),
  }),
)

export const adminKey = (number: number): string => numbered(ADMIN_CHAIN.from, number)
export const changeKey = (number: number): string => numbered(CHANGE_LOG.from, number)

/** Sorted as its number. */
const numbered = (prefix: string, number: number): string =>
  `${prefix}${String(number).padStart(16, '0')}`

/** What goes to disk with a change of rows that are followed, or that somebody is to answer for. */
export function accompanying(
  before: Bytes | undefined,
  rows: readonly LedgerPut[],
  note: AdminNote | undefined,
): readonly LedgerPut[] {
  const { changes, records, hash } = headIn(before)
  const followed = rows.filter(({ key }) => isFollowed(key))
  const link = note && linkOf({ seq: records, hash }, note, rows)
  const last = link === undefined ? { seq: records, hash } : headOf(link)
  const head: Head = { changes: changes + 1, records: last.seq, hash: last.hash }
  return [
    { key: HEAD_KEY, value: headRecord.encode(head) },
    { key: changeKey(head.changes), value: changeRecord.encode(followed) },
    ...(head.changes > CHANGES_KEPT
      ? [{ key: changeKey(head.changes - CHANGES_KEPT), value: undefined }]
      : []),
    ...(link === undefined ? [] : [{ key: adminKey(last.seq), value: link }]),
  ]
}

function linkOf(before: ChainHead, note: AdminNote, rows: readonly LedgerPut[]): Bytes {
  const changed = rows.map(({ key, value, told }) => ({
    key,
    deleted: value === undefined,
    told: told && cut(told),
  }))
  const record = { ...note, number: before.seq + 1, rows: changed }
  return nextLink(before, adminRecord.encode(record), sha256)
}

const cut = (told: string): string =>
  told.length > TOLD_MAX ? `${told.slice(0, TOLD_MAX)}…` : told

/** As it lies in the chain. */
export const adminRecordIn = (link: Bytes): AdminRecord => adminRecord.decode(bodyOf(link))
