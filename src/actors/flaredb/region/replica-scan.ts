/**
 * Reads a page of one replica's rows for a backup, without a leader or a quorum. It ignores locks,
 * and includes expired rows, because the replica may not know the cluster's time.
 */

import type { Bytes } from '../../../base/bytes.ts'
import { isLive } from '../../../core/flaredb/eventual/rows.ts'
import { containsRange, keyAfter, type Range } from '../../../core/flaredb/region/descriptor.ts'
import { packRows } from '../../../core/flaredb/region/packed-rows.ts'
import { MvccScan } from '../../../core/flaredb/region/read/mvcc-scan.ts'
import { MAX_TS } from '../../../core/flaredb/region/timestamps.ts'
import type { ResultRow } from '../../../core/flaredb/region/types.ts'
import type { SenderOf } from '../../../runtime/index.ts'
import { DEFAULT_PAGE_LIMIT } from '../../../storage/store.ts'
import { EventualKeys, readEventualRow } from '../rows/eventual.ts'
import { readVersionRow } from '../rows/region.ts'
import { foundRowOf } from './eventual/client-requests.ts'
import type { RegionMessage, RegionProtocol } from './protocol.ts'
import type { Replica } from './replica.ts'

type Request = RegionMessage<'scan-replica'>
type OnPage = (rows: readonly ResultRow[], next: Bytes | undefined) => void

export function scanReplica(
  replica: Replica,
  request: Request,
  caller: SenderOf<RegionProtocol, 'scan-replica'>,
): void {
  const { state, isEventual } = replica
  const holdsRows = (): boolean =>
    replica.intact &&
    !replica.isEmpty &&
    replica.state === state &&
    replica.isEventual === isEventual &&
    containsRange(replica.descriptor, request)
  const onPage: OnPage = (rows, next) => {
    if (holdsRows()) caller.replyNow({ rows: packRows(rows), next })
    else caller.rejectNow({ reason: 'not-ready' })
  }
  if (!holdsRows()) caller.rejectNow({ reason: 'not-ready' })
  else if (isEventual) scanEventual(replica, request, onPage)
  else scanVersions(replica, request, onPage)
}

function scanVersions(replica: Replica, request: Request, done: OnPage): void {
  const { context, data, state } = replica
  const { from, to, limit, readTs: wanted = MAX_TS } = request
  // Below the safe point, a key could have lost its visible version.
  const readTs = wanted < state.safePoint ? MAX_TS : wanted
  const scan = new MvccScan({ from, to, limit, readTs, nowMs: 0, reverse: false, keysOnly: false })
  const read = (): void => {
    const span = scan.span()
    context.scan(data.versionSpan(span), { ...DEFAULT_PAGE_LIMIT, rows: span.rows }, (page) => {
      scan.add(page.rows.map(readVersionRow), page.more)
      // If the safe point has passed the snapshot meanwhile, start again with the latest versions.
      if (readTs < state.safePoint) scanVersions(replica, request, done)
      else if (scan.done) done(scan.take(), scan.next)
      else read()
    })
  }
  read()
}

function scanEventual({ context, descriptor }: Replica, range: Range, done: OnPage): void {
  context.scan(new EventualKeys(descriptor.namespace).range(range), DEFAULT_PAGE_LIMIT, (page) => {
    const rows = page.rows.map(readEventualRow)
    const last = page.more ? rows.at(-1) : undefined
    done(rows.filter((row) => isLive(row, 0)).map(foundRowOf), last && keyAfter(last.key))
  })
}
