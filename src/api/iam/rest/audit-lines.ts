/**
 * All of a chain that fits, as lines of JSON. It is read page by page as the client takes them, and each page passes the gate
 * anew: whoever loses the right to read it gets no more.
 */

import { Status } from '../../../rpc/grpc/status.ts'
import type { Fields } from '../../../rpc/message-json.ts'

/** `ListAuditResponse`, as JSON has it. */
interface AuditPage {
  readonly node: string
  readonly records: readonly Fields[]
  readonly damaged: readonly string[]
  readonly next: string
}

/** Throws when a later page cannot be had: whoever reads sees the answer break off, not end. */
export async function* auditLines(
  first: Fields,
  read: (from: string) => Promise<Fields | Status>,
): AsyncGenerator<string, void, void> {
  for (let answer: Fields | Status = first; ; ) {
    if (answer instanceof Status) throw new Error(answer.message)
    const { node, records, damaged, next } = answer as unknown as AuditPage
    const lines = [
      ...records.map((record) => ({ node, ...record })),
      ...damaged.map((number) => ({ node, number, damaged: true })),
    ]
    // Also of a page of which nothing fits: only here it is seen that the reader has left.
    yield lines.map((line) => `${JSON.stringify(line)}\n`).join('')
    if (next === '0') return
    answer = await read(next)
  }
}
