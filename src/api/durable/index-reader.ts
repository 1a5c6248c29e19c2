/** Reads an index from all regions of its kind, linearizably. See `core/durable/indexes.ts` for the rows. */

import { type KeyText, keyBytes, keyText } from '../../base/bytes.ts'
import { entriesPrefix } from '../../core/durable/indexes.ts'
import { builtRow, listRange } from '../../core/durable/keys.ts'
import { ACTORS_NAMESPACE_ID } from '../../core/durable/namespace.ts'
import { builtRecord } from '../../core/durable/record.ts'
import type { RegionEntries, Search } from '../../core/durable/search.ts'
import { unpackRows } from '../../core/flaredb/region/packed-rows.ts'
import type {
  QueryResult,
  RegionQuery,
  RoutedRegion,
  Timestamp,
} from '../../core/flaredb/region/types.ts'
import type { Clients } from '../flaredb/router/clients.ts'
import { andThen, type Done, errorOutcome, runAll, success } from '../flaredb/router/outcome.ts'
import type { TracedBackoff } from '../flaredb/router/request-trace.ts'

const CONCURRENT_REGIONS = 16
/** Of all regions together, unless each then read too few. */
const ROUND_ENTRIES = 10_000
const MIN_REGION_ENTRIES = 16
const BUILDING_RETRY_MS = 100
const LATEST = { readTs: undefined, bypassTxns: [] } as const

export class IndexReader {
  readonly #clients: Clients
  readonly #backoff: TracedBackoff
  readonly #search: Search
  readonly #kind: string
  readonly #name: string
  #isBuilding = false

  constructor(clients: Clients, backoff: TracedBackoff, search: Search) {
    const [kind = '', name = ''] = search.id.split('/')
    this.#clients = clients
    this.#backoff = backoff
    this.#search = search
    this.#kind = kind
    this.#name = name
  }

  /** Reads the first entries of the search's range. After any failure it begins again, since the regions may have changed. */
  read(done: Done<readonly RegionEntries[]>): void {
    const found: RegionEntries[] = []
    const retry = (): void => this.read(done)
    const readAll = (regions: readonly RoutedRegion[]): void => {
      const share = Math.max(MIN_REGION_ENTRIES, Math.floor(ROUND_ENTRIES / regions.length))
      const limit = Math.min(this.#search.wanted, share)
      runAll(
        regions,
        (region, next) => this.#readRegion(region, limit, found, next),
        // The last attempt before the deadline has too little time to learn the reason.
        (failure) =>
          this.#isBuilding
            ? this.#backoff.retry(BUILDING_RETRY_MS, this.#building, retry, done)
            : this.#backoff.retry(0, failure, retry, done),
        () => done(success(found)),
        CONCURRENT_REGIONS,
      )
    }
    this.#locate(listRange(this.#kind, '').from, [], andThen(done, readAll))
  }

  #locate(from: KeyText, regions: RoutedRegion[], done: Done<readonly RoutedRegion[]>): void {
    const position = { namespace: ACTORS_NAMESPACE_ID, key: keyBytes(from) }
    const onRegion = (region: RoutedRegion): void => {
      const to = keyText(region.descriptor.to)
      regions.push(region)
      if (to === '' || to >= listRange(this.#kind, '').to) done(success(regions))
      else this.#locate(to, regions, done)
    }
    this.#clients.cache.locate(position, this.#backoff, andThen(done, onRegion))
  }

  /** The entries are complete if the index was built before they were read, and has been ever since. */
  #readRegion(region: RoutedRegion, limit: number, found: RegionEntries[], done: Done<void>): void {
    const confirm = (before: Timestamp, entries: RegionEntries): void => {
      found.push(entries)
      const compare = (after: Timestamp) =>
        done(after === before ? success(undefined) : this.#building)
      this.#readBuilt(region, andThen(done, compare))
    }
    const scan = (built: Timestamp): void =>
      this.#scan(
        region,
        limit,
        andThen(done, (entries) => confirm(built, entries)),
      )
    this.#readBuilt(region, andThen(done, scan))
  }

  /** Passes on the version of the region's built row, if that names the index. */
  #readBuilt(region: RoutedRegion, done: Done<Timestamp>): void {
    const { from, epoch } = region.descriptor
    const query = { op: 'get', keys: [keyBytes(builtRow(keyText(from)))], ...LATEST } as const
    this.#query(region, query, done, ({ rows: [row] }) => {
      const built = row && builtRecord.decode(row.value)
      const isBuilt = built?.version === epoch.version && built.ids.includes(this.#search.id)
      this.#isBuilding ||= !isBuilt
      done(row && isBuilt ? success(row.version) : this.#building)
    })
  }

  #scan(region: RoutedRegion, limit: number, done: Done<RegionEntries>): void {
    const { from: start, epoch } = region.descriptor
    const { id, range, reverse } = this.#search
    const prefix = entriesPrefix(keyText(start), epoch.version) + id
    const positionOf = (row: Uint8Array): KeyText => keyText(row).slice(prefix.length)
    const bounds = { from: keyBytes(prefix + range.from), to: keyBytes(prefix + range.to) }
    const query = { op: 'scan', ...bounds, limit, reverse, keysOnly: true, ...LATEST } as const
    if (range.from >= range.to) done(success({ positions: [], readTo: undefined }))
    else
      this.#query(region, query, done, ({ rows, next }) => {
        const positions = unpackRows(rows).map(({ key }) => positionOf(key))
        done(success({ positions, readTo: next && positionOf(next) }))
      })
  }

  /** Unlike a `Reader`, it does not follow the keys into a region with another epoch. */
  #query<Query extends RegionQuery>(
    region: RoutedRegion,
    query: Query,
    fail: Done<never>,
    next: (reply: Extract<QueryResult, { op: Query['op'] }>) => void,
  ): void {
    const request = { kind: 'read', epoch: region.descriptor.epoch, query } as const
    const options = { idempotent: true, backoff: this.#backoff }
    this.#clients.sender.send<'read'>(region, request, options, (response) => {
      if (response.type !== 'reply') fail(response.failure)
      else if (response.value.op === query.op) next(response.value as Parameters<typeof next>[0])
      else fail(errorOutcome('unavailable', 'the index cannot be read at present'))
    })
  }

  get #building() {
    const index = `the index ${this.#name} of ${this.#kind}`
    return errorOutcome('unavailable', `${index} is being built; search again later`)
  }
}
