/** Questions for old records: each is one page of the chain, read off the thread, of which the answer keeps what fits. */

import { bodyOf } from '../../../core/audit/chain.ts'
import type { AuditRecord } from '../../../core/audit/record.ts'
import type { Context, Question } from '../../../runtime/actor.ts'
import { linkRange, readLinkRow } from '../../../storage/audit-rows.ts'
import type { Row } from '../../../storage/store.ts'
import { recordIn } from '../../../wire/audit-records.ts'
import { type AuditRead, PAGE_MAX } from '../../../wire/messages/audit.ts'
import { MalformedMessage } from '../../../wire/schema.ts'
import { refuse } from '../../refuse.ts'
import { type Entry, pageOf } from './page.ts'

const READ_TAG = 'read:'
const OPEN_MAX = 64
const PAGE = { rows: PAGE_MAX, bytes: 512 * 1024 }

interface Asked {
  readonly question: Question
  readonly read: AuditRead
}

export class Reading {
  readonly #open = new Map<string, Asked>()
  #number = 0

  /** `last`: of the chain's records. */
  ask(read: AuditRead, question: Question, last: number, context: Context): void {
    if (this.#open.size >= OPEN_MAX) {
      refuse(question, 'overloaded', context)
      return
    }
    const newest = read.order === 'newest'
    const from = newest ? 1 : (read.from ?? 1)
    const to = newest ? Math.min(read.from ?? last, last) : last
    const tag = `${READ_TAG}${++this.#number}`
    this.#open.set(tag, { question, read })
    context.scan({ ...linkRange(from, Math.max(to, from - 1)), reverse: newest }, PAGE, tag)
  }

  scanned(tag: string, rows: readonly Row[], more: boolean, context: Context): void {
    const asked = this.#open.get(tag)
    this.#open.delete(tag)
    if (asked !== undefined)
      context.answer(asked.question, pageOf(asked.read, rows.map(entryOf), more))
  }
}

function entryOf(row: Row): Entry {
  const { seq, link } = readLinkRow(row)
  return { seq, record: link && readable(link) }
}

function readable(link: Uint8Array): AuditRecord | undefined {
  try {
    return recordIn(bodyOf(link))
  } catch (error) {
    if (error instanceof MalformedMessage) return undefined
    throw error
  }
}
