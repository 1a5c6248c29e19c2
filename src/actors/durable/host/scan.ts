/** Walks a range of a host's region. The work for one page ends before the next is read, which bounds the queue. */

import type { KeyText } from '../../../base/bytes.ts'
import type { RegionWriteError } from '../../../core/flaredb/region/types.ts'
import type { Context } from '../../../runtime/index.ts'
import type { RegionClient, ScanPage } from './region-client.ts'

/** Adds a piece of work to a page, and returns what to call at its end. */
export type AddWork = () => (error?: RegionWriteError) => void

export interface Scan {
  readonly from: KeyText
  /** Empty if unbounded. */
  readonly to: KeyText
  readonly limit: number
  /** Before a page is repeated, because its read or some of its work has failed. */
  readonly retryMs: number
  /** After each page. */
  readonly pauseMs?: number
  beforeRead?(): void
  /** Starts the page's work. Returns where to continue, usually `page.next`. */
  visit(page: ScanPage, addWork: AddWork): KeyText | undefined
  onEnd?(): void
}

/** The lower of two positions. Undefined is the end. */
export const lower = (a: KeyText | undefined, b: KeyText | undefined): KeyText | undefined =>
  a === undefined || (b !== undefined && b < a) ? b : a

export function scanPages(
  host: { context: Pick<Context, 'createTimer'>; region: Pick<RegionClient, 'scan'> },
  scan: Scan,
): void {
  const { to, limit, retryMs, pauseMs } = scan
  const readAfter = (ms: number, from: KeyText | undefined): void =>
    host.context.createTimer(() => read(from)).start(ms)

  function read(from: KeyText | undefined): void {
    if (from === undefined || (to !== '' && from >= to)) return void scan.onEnd?.()
    scan.beforeRead?.()
    host.region.scan({ from, to, limit, reverse: false }, (page) =>
      page.ok ? visit(from, page.value) : readAfter(retryMs, from),
    )
  }

  function visit(from: KeyText, page: ScanPage): void {
    // The visit counts too, because work may end at once.
    let pending = 1
    let hasFailed = false
    const done = (error?: RegionWriteError): void => {
      hasFailed ||= error !== undefined
      if (--pending > 0) return
      if (hasFailed) readAfter(retryMs, from)
      else if (pauseMs !== undefined) readAfter(pauseMs, next)
      else read(next)
    }
    const next = scan.visit(page, () => {
      pending++
      return done
    })
    done()
  }

  read(scan.from)
}
