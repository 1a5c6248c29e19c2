/**
 * The namespace of a command, whichever mode it is of: asked as a strong one first, and, if it says that it is not,
 * as what it is. What only strong ones have is refused in the cluster's own words.
 */

import {
  type BatchOp,
  type EventualNamespace,
  type EventualOp,
  EXPIRY_MS_MAX,
  type FlareClient,
  type FlareError,
  type Namespace,
  NamespaceMode,
  type Page,
  type PageOptions,
  type PutOptions,
  type Range,
  type ReadOptions,
  type Row,
  type Text,
} from '../../client/flare/index.ts'

/** What became of operations that lie together. */
export interface PlacePart {
  readonly ops: readonly number[]
  readonly version: bigint | undefined
  readonly error: FlareError | undefined
}

export class Place {
  readonly #strong: Namespace
  readonly #eventual: EventualNamespace
  readonly #db: FlareClient
  #isEventual = false
  #leadMs: Promise<bigint> | undefined

  constructor(db: FlareClient, name: string) {
    this.#db = db
    this.#strong = db.namespace(name)
    this.#eventual = db.eventual(name)
  }

  put(key: Text, value: Text, options: PutOptions): Promise<bigint> {
    return this.#either(
      () => this.#strong.put(key, value, options),
      () => this.#eventual.put(key, value, options),
    )
  }

  get(key: Text, options: ReadOptions = {}): Promise<Row | undefined> {
    return this.#either(
      async () => (await this.inLocalTime(await this.#strong.getMany([key], options)))[0],
      options.at === undefined ? () => this.#eventual.get(key, options) : undefined,
    )
  }

  delete(key: Text): Promise<unknown> {
    return this.#either<unknown>(
      () => this.#strong.delete(key),
      () => this.#eventual.delete(key),
    )
  }

  deleteRange(range: Range): Promise<number> {
    return this.#either(
      () => this.#strong.deleteRange(range),
      () => this.#eventual.deleteRange(range),
    )
  }

  /** Regions that have changed their mode tell of their parts alone; those that go again go the other way. */
  async batch(ops: readonly BatchOp[]): Promise<readonly PlacePart[]> {
    const plain = ops.every(({ expect }) => expect === undefined)
    const parts = await this.#either<readonly PlacePart[]>(
      async () => unlessAllOfOtherMode(await this.#strong.batch(await this.#inOracleTime(ops))),
      plain
        ? async () => unlessAllOfOtherMode(await this.#eventual.batch(ops as readonly EventualOp[]))
        : undefined,
    )
    if (parts.some(isOfOtherMode)) this.#isEventual = !this.#isEventual
    return parts
  }

  page(options: PageOptions): Promise<Page> {
    return this.#either<Page>(
      () => this.#strongPage(options),
      options.at === undefined ? () => this.#eventual.page(options) : undefined,
    )
  }

  /** Of one snapshot where there are any; of an eventual one what is there when it is read. */
  pageOf(options: PageOptions, snapshot: bigint): Promise<Page> {
    return this.#either<Page>(
      () => this.#strongPage({ ...options, at: snapshot }),
      () => this.#eventual.page(options),
    )
  }

  scan(options: PageOptions): AsyncGenerator<Row, void, void> {
    return rowsOf(options, (asked) => this.page(asked))
  }

  scanOf(options: PageOptions, snapshot: bigint): AsyncGenerator<Row, void, void> {
    return rowsOf(options, ({ at: _, ...asked }) => this.pageOf(asked, snapshot))
  }

  /** Rows of a strong namespace, with expiry times by this machine's clock. */
  async inLocalTime(rows: readonly Row[]): Promise<readonly Row[]> {
    if (rows.every(({ expiresMs }) => expiresMs === 0n)) return rows
    const leadMs = await this.#oracleLeadMs()
    return rows.map((row) => ({ ...row, expiresMs: shifted(row.expiresMs, -leadMs) }))
  }

  async #inOracleTime(ops: readonly BatchOp[]): Promise<readonly BatchOp[]> {
    if (!ops.some((it) => it.op === 'put' && it.expiresMs)) return ops
    const leadMs = await this.#oracleLeadMs()
    return ops.map((it) =>
      it.op === 'put' ? { ...it, expiresMs: shifted(it.expiresMs ?? 0n, leadMs) } : it,
    )
  }

  /**
   * Keys of strong namespaces expire by the oracle's clock, which stays ahead after a wall clock was
   * set back. A file must not carry that lead into another cluster, or into an eventual namespace.
   */
  #oracleLeadMs(): Promise<bigint> {
    this.#leadMs ??= this.#measureLead().catch((error: unknown) => {
      this.#leadMs = undefined
      throw error
    })
    return this.#leadMs
  }

  async #measureLead(): Promise<bigint> {
    const before = Date.now()
    const oracleMs = Number((await this.#db.timestamp()) >> 16n)
    const after = Date.now()
    const agrees = oracleMs > before - CLOCK_TOLERANCE_MS && oracleMs < after + CLOCK_TOLERANCE_MS
    return agrees ? 0n : BigInt(oracleMs - after)
  }

  async #strongPage(options: PageOptions): Promise<Page> {
    const page = await this.#strong.page(options)
    return { ...page, rows: await this.inLocalTime(page.rows) }
  }

  async #either<T>(strong: () => Promise<T>, eventual: (() => Promise<T>) | undefined): Promise<T> {
    if (eventual === undefined) return await strong()
    // A node may have heard of the other mode a moment late.
    for (let tries = 1; ; tries++) {
      const isEventual = this.#isEventual
      try {
        return await (isEventual ? eventual() : strong())
      } catch (error) {
        if (!(error instanceof NamespaceMode) || tries === TRIES) throw error
        this.#isEventual = !isEventual
      }
    }
  }
}

/** Within this, the clocks count as equal, and expiry times are copied exactly. */
const CLOCK_TOLERANCE_MS = 5000

/** 0 stands for never. */
const shifted = (ms: bigint, byMs: bigint): bigint =>
  ms === 0n ? 0n : BigInt(Math.min(Math.max(Number(ms + byMs), 1), EXPIRY_MS_MAX))

const TRIES = 3
const MODE = 'namespace-mode'

const isOfOtherMode = ({ error }: PlacePart): boolean => error?.reason === MODE

function unlessAllOfOtherMode(parts: readonly PlacePart[]): readonly PlacePart[] {
  const text = parts[0]?.error?.message ?? ''
  if (parts.length > 0 && parts.every(isOfOtherMode)) throw new NamespaceMode(MODE, text)
  return parts
}

async function* rowsOf(
  options: PageOptions,
  pageOf: (asked: PageOptions) => Promise<Page>,
): AsyncGenerator<Row, void, void> {
  let asked: PageOptions | undefined = { limit: 1000, ...options }
  while (asked !== undefined) {
    const page: Page = await pageOf(asked)
    yield* page.rows
    asked = page.next
  }
}
