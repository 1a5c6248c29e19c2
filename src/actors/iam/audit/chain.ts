/** A node's audit chain in its local store: appending, querying and deleting the oldest records. */

import { assert } from '../../../base/assert.ts'
import type { Bytes } from '../../../base/bytes.ts'
import { sha256 } from '../../../base/crypto.ts'
import type { Signer } from '../../../base/ports.ts'
import { MalformedMessage } from '../../../base/schema.ts'
import {
  bodyOf,
  type ChainHead,
  genesisOf,
  headOf,
  nextLink,
  signCheckpoint,
} from '../../../core/iam/audit/chain.ts'
import {
  type AuditPage,
  type AuditQuery,
  type AuditRecord,
  type ChainEntry,
  selectPage,
} from '../../../core/iam/audit/record.ts'
import type { Context } from '../../../runtime/index.ts'
import type { Row, StoreOp } from '../../../storage/store.ts'
import { MAX_PAGE_RECORDS } from './protocol.ts'
import {
  AUDIT_STATE_KEY,
  auditStateOp,
  checkpointKey,
  checkpointOp,
  linkOp,
  linkRange,
  readAuditState,
  readCheckpoint,
  readLinkRow,
} from './rows.ts'
import { type ChainState, decodeAuditRecord, encodeAuditRecord } from './schemas.ts'

const SCAN_LIMIT = { rows: MAX_PAGE_RECORDS, bytes: 512 * 1024 }

export class AuditChain {
  readonly #context: Context
  readonly #signer: Signer
  #state: ChainState
  #firstSeq: number
  #trimming = false

  /** Loads the stored chain, or starts one called `name`. */
  constructor(context: Context, name: string, signer: Signer) {
    this.#context = context
    this.#signer = signer
    const state = context.read(AUDIT_STATE_KEY)
    this.#state =
      state === undefined
        ? { chain: name, ...genesisOf(name, sha256), bytes: 0 }
        : readAuditState(state)
    const start = context.read(checkpointKey('begins'))
    this.#firstSeq = start === undefined ? 1 : readCheckpoint('begins', start).seq + 1
  }

  /** The chain's name, last record and size. */
  get state(): ChainState {
    return this.#state
  }

  /** The oldest record that is still stored. */
  get firstSeq(): number {
    return this.#firstSeq
  }

  /** The records become durable with this turn's batch. */
  append(records: readonly AuditRecord[]): void {
    assert(records.length > 0, 'an append has at least one record')
    const ops: StoreOp[] = []
    let head: ChainHead = this.#state
    let { bytes } = this.#state
    for (const record of records) {
      const link = nextLink(head, encodeAuditRecord(record), sha256)
      head = headOf(link)
      bytes += link.length
      ops.push(linkOp(head.seq, link))
    }
    this.#state = { chain: this.#state.chain, ...head, bytes }
    ops.push(auditStateOp(this.#state))
    this.#context.write(ops)
  }

  /** Scans one page of the chain and returns its matching records. */
  query(query: AuditQuery, onPage: (page: AuditPage) => void): void {
    const lastSeq = this.#state.seq
    const reverse = query.order === 'newest'
    const from = reverse ? 1 : (query.from ?? 1)
    const to = reverse ? Math.min(query.from ?? lastSeq, lastSeq) : lastSeq
    const range = { ...linkRange(from, Math.max(to, from - 1)), reverse }
    this.#context.scan(range, SCAN_LIMIT, ({ rows, more }) =>
      onPage(selectPage(query, rows.map(decodeEntry), more)),
    )
  }

  /** Deletes the oldest records in the background until at most `maxBytes` remain. */
  trim(maxBytes: number): void {
    if (this.#state.bytes <= maxBytes || this.#trimming) return
    this.#trimming = true
    this.#context.scan(linkRange(this.#firstSeq, this.#state.seq - 1), SCAN_LIMIT, ({ rows }) => {
      this.#trimming = false
      if (this.#delete(excessRows(rows, this.#state.bytes - maxBytes))) this.trim(maxBytes)
    })
  }

  /**
   * Deletes a prefix of the chain atomically with a signed checkpoint of its new start, without which
   * verification would report the records as missing. Returns false if there is nothing to delete.
   */
  #delete(rows: readonly Row[]): boolean {
    const context = this.#context
    const last = rows.at(-1)
    const link = last && readLinkRow(last).link
    if (link === undefined) return false
    const { chain, bytes } = this.#state
    const start = { kind: 'begins', chain, ...headOf(link), atMs: context.systemMs } as const
    const deletes = rows.map(([key]): StoreOp => ({ type: 'delete', key }))
    context.writeLazily([checkpointOp(signCheckpoint(start, this.#signer)), ...deletes])
    context.compact(linkRange(this.#firstSeq, start.seq))
    // The next append persists the new size.
    const deletedBytes = rows.reduce((sum, [, value]) => sum + value.length, 0)
    this.#state = { ...this.#state, bytes: Math.max(0, bytes - deletedBytes) }
    this.#firstSeq = start.seq + 1
    context.meter.count('plasma_audit_removed_total', rows.length)
    return true
  }
}

/** The prefix that frees `excessBytes`, shortened to end at a readable link, whose hash gets signed. */
function excessRows(rows: readonly Row[], excessBytes: number): readonly Row[] {
  let count = 0
  for (let freed = 0; count < rows.length && freed < excessBytes; count++) {
    freed += (rows[count] as Row)[1].length
  }
  while (count > 0 && readLinkRow(rows[count - 1] as Row).link === undefined) count--
  return rows.slice(0, count)
}

function decodeEntry(row: Row): ChainEntry {
  const { seq, link } = readLinkRow(row)
  return { seq, record: link && tryDecodeRecord(link) }
}

function tryDecodeRecord(link: Bytes): AuditRecord | undefined {
  try {
    return decodeAuditRecord(bodyOf(link))
  } catch (error) {
    if (error instanceof MalformedMessage) return undefined
    throw error
  }
}
