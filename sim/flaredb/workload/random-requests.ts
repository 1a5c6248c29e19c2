/** Clients that make requests with any combination of options, in a namespace of their own. */

import { andThen, type Done, success } from '../../../src/api/flaredb/router/outcome.ts'
import type { FlareRouter } from '../../../src/api/flaredb/router/router.ts'
import { unpackRows } from '../../../src/core/flaredb/region/packed-rows.ts'
import { type ResultRow, regionId, timestamp } from '../../../src/core/flaredb/region/types.ts'
import { bytesOf } from '../../chainfire/workload/requests.ts'
import { keyIn } from '../../engine/checkers/regions/version-observer.ts'
import { keyText } from '../../engine/checkers/timeline.ts'
import type { Violation } from '../../engine/report.ts'
import type { RandomStream } from '../../engine/world/random.ts'
import type { World } from '../../engine/world/world.ts'
import { checkRequests } from '../checkers/requests.ts'
import { toTimestamp } from './client-context.ts'
import type {
  Arguments,
  RequestCall,
  RequestType,
  Result,
  TextOp,
  TextRange,
  TextRow,
} from './request-history.ts'

const NAMESPACE = 'options'
const KEYS = Array.from({ length: 20 }, (_, i) => `o${String(i).padStart(2, '0')}`)
const CLIENTS = 3
const VALUE_BYTES = 60
const MAX_THINK_TIME_US = 60_000
const MAX_AWAITED_GC_MS = 10_000
const RETRY_US = 300_000
/** A call never returns if its node dies. */
const TIMEOUT_US = 6_000_000

const WEIGHTS = {
  batch: 16,
  txn: 8,
  'delete-range': 2,
  get: 3,
  scan: 8,
  checksum: 3,
  watch: 3,
  digest: 2,
  quota: 1,
}
const TYPES = Object.entries(WEIGHTS).flatMap(([type, weight]) =>
  Array<RequestType>(weight).fill(type as RequestType),
)

const rangeOf = ({ from, to }: TextRange) => ({ from: bytesOf(from), to: bytesOf(to) })
const rowOf = ({ key, value, version, expiryMs }: ResultRow): TextRow => ({
  key: keyText(key),
  value: keyText(value),
  version,
  expiryMs,
})

/** Converts a successful result. */
const mapped = <A, B>(done: Done<B>, convert: (value: A) => B): Done<A> =>
  andThen(done, (value) => done(success(convert(value))))

const SEND: {
  [T in RequestType]: (router: FlareRouter, call: RequestCall<T>, done: Done<Result<T>>) => void
} = {
  batch(router, { ops }, done) {
    const encoded = ops.map(({ key, action, value, ttlMs = 0, expiryMs, expect }) => ({
      key: bytesOf(key),
      action: action as 'put' | 'delete',
      value: bytesOf(value),
      ttlMs,
      expiryMs,
      expect: toTimestamp(expect),
    }))
    router.batch(NAMESPACE, encoded, undefined, done)
  },
  txn(router, { ops, startTs }, done) {
    const mutations = ops.map(({ key, action, value }) => ({
      namespace: NAMESPACE,
      key: bytesOf(key),
      action,
      value: bytesOf(value),
    }))
    router.commit(timestamp(startTs), mutations, done)
  },
  'delete-range': (router, call, done) =>
    router.deleteRange(
      NAMESPACE,
      rangeOf(call),
      call.limit,
      mapped(done, ({ keys, next }) => ({ keys, next: next && keyText(next) })),
    ),
  get: (router, { keys, readTs }, done) =>
    router.get(
      NAMESPACE,
      keys.map(bytesOf),
      timestamp(readTs),
      mapped(done, (rows) => rows.map(rowOf)),
    ),
  scan(router, call, done) {
    const { limit, reverse, keysOnly } = call
    const request = { ...rangeOf(call), limit, reverse, keysOnly, readTs: timestamp(call.readTs) }
    router.scan(
      NAMESPACE,
      request,
      mapped(done, ({ rows, next }) => ({
        rows: unpackRows(rows).map(rowOf),
        next: next && keyText(next),
      })),
    )
  },
  checksum: (router, call, done) =>
    router.checksum(NAMESPACE, rangeOf(call), timestamp(call.readTs), done),
  watch(router, call, done) {
    const { keysOnly, previous, readTs, startTs } = call
    const received: Result<'watch'>['changes'][number][] = []
    const request = {
      ...rangeOf(call),
      keysOnly,
      previous,
      since: timestamp(readTs),
      progressIntervalMs: 100,
      holdMs: 500,
    }
    const feed = router.watch(NAMESPACE, request, {
      onUpdate({ changes, resolved }) {
        for (const change of changes) {
          const row = { ...rowOf(change), previous: change.previous && rowOf(change.previous) }
          received.push(change.action === 'put' ? row : { ...row, value: undefined })
        }
        // The first update may arrive before `watch` has returned.
        queueMicrotask(() => (resolved < startTs ? feed.requestNext() : feed.close()))
        if (resolved >= startTs) done(success({ resolved, changes: received }))
      },
      onError: (problem) => done({ ok: false, problem }),
    })
  },
  digest: (router, { region }, done) => router.admin.digest(regionId(region), undefined, done),
  quota: (router, { limit }, done) =>
    router.admin.setNamespaceQuota(
      NAMESPACE,
      { bytes: Number(limit === 'bytes'), keys: Number(limit === 'keys') },
      done,
    ),
}

export class RandomRequests {
  readonly calls: RequestCall[] = []
  readonly #world: World
  readonly #random: RandomStream
  readonly #connect: () => FlareRouter | undefined
  readonly #keepVersionsMs: number
  /** The last version of each key that any client has read. */
  readonly #versions = new Map<string, bigint>()
  /** Timestamps at which something was written or read. */
  readonly #timestamps: bigint[] = []
  #namespace: number | undefined
  #remaining: number
  #running = CLIENTS
  #isLimited = false
  #isSettled = false
  #isCollected = false

  /** The routers of `connect` must request a drain of the microtasks with each callback. */
  constructor(
    world: World,
    connect: () => FlareRouter | undefined,
    requests: number,
    keepVersionsMs: number,
  ) {
    this.#world = world
    this.#random = world.randomness.stream('random-requests', '')
    this.#connect = connect
    this.#remaining = requests
    this.#keepVersionsMs = keepVersionsMs
  }

  start(): void {
    if (this.#namespace !== undefined) {
      for (let i = 1; i <= CLIENTS; i++) this.#next(`o${i}`)
      return
    }
    this.#after(RETRY_US, () => this.start())
    const admin = this.#connect()?.admin
    admin?.createNamespace(NAMESPACE, 'strong', () =>
      admin.namespaces(NAMESPACE, (listed) => {
        if (listed.ok) this.#namespace = listed.value[0]?.namespace.id
      }),
    )
  }

  get finished(): boolean {
    return this.#running === 0
  }

  stop(): void {
    this.#remaining = 0
  }

  /** Reads all keys at the end, which turns the locks of committed transactions into versions. */
  unmet(): string[] {
    if (this.#isSettled) return this.#unmetCollection()
    if (this.finished) {
      const router = this.#connect()
      router?.checksum(NAMESPACE, rangeOf({ from: '', to: '' }), undefined, ({ ok }) => {
        this.#isSettled ||= ok
      })
    }
    return ['the namespace of the random requests has not been read']
  }

  /** If versions are kept only briefly, the first snapshot must become too old. */
  #unmetCollection(): string[] {
    const [first] = this.#timestamps
    if (this.#isCollected || first === undefined || this.#keepVersionsMs > MAX_AWAITED_GC_MS)
      return []
    this.#connect()?.get(NAMESPACE, KEYS.map(bytesOf), timestamp(first), (result) => {
      this.#isCollected ||= !result.ok && result.problem.reason === 'too-old'
    })
    return ['the safe point has not passed the first request']
  }

  check(): Violation[] {
    const namespace = this.#namespace
    const versions = this.#world.flare?.versions
    if (namespace === undefined || versions === undefined) return []
    const histories = new Map(KEYS.map((key) => [key, versions.historyOf(keyIn(namespace, key))]))
    return checkRequests(this.calls, histories, this.#keepVersionsMs)
  }

  #next(client: string): void {
    if (this.#remaining-- <= 0) {
      this.#running--
      return
    }
    let isOver = false
    const end = (delayUs: number): void => {
      if (!isOver) this.#after(delayUs, () => this.#next(client))
      isOver = true
    }
    const router = this.#connect()
    this.#after(router ? TIMEOUT_US : RETRY_US, () => end(0))
    router?.getTimestamps(1, (range) => {
      if (isOver || !range.ok) end(RETRY_US)
      else
        this.#send(router, client, range.value.first, () =>
          end(this.#random.below(MAX_THINK_TIME_US)),
        )
    })
  }

  #send(router: FlareRouter, client: string, startTs: bigint, onReturn: () => void): void {
    const { scheduler } = this.#world
    this.#timestamps.push(startTs)
    const type =
      this.#isLimited && this.#random.below(15) === 0 ? 'quota' : this.#random.pick(TYPES)
    const times = { startTs, invokeUs: scheduler.nowUs, returnUs: undefined }
    const call = {
      type,
      client,
      ...this.#argumentsOf(type, startTs),
      ...times,
      outcome: undefined,
    } as RequestCall
    this.calls.push(call)
    SEND[type](router, call as never, (outcome) => {
      if (call.outcome !== undefined) return
      Object.assign(call, { outcome, returnUs: scheduler.nowUs })
      this.#learn(call)
      onReturn()
    })
  }

  #learn(call: RequestCall): void {
    if (call.type !== 'batch' || !call.outcome?.ok) return
    for (const { ops, outcome } of call.outcome.value) {
      if (outcome.type !== 'written') continue
      this.#timestamps.push(outcome.version - 1n, outcome.version)
      for (const index of ops) this.#versions.set(call.ops[index]?.key ?? '', outcome.version)
    }
  }

  #argumentsOf(type: RequestType, startTs: bigint): Arguments<RequestType> {
    const random = this.#random
    const toss = (): boolean => random.below(2) === 0
    const [from = '', to = ''] = [random.pick(KEYS), random.pick(KEYS)].sort()
    const range = {
      from: random.pick([from, from, '']),
      to: random.pick([`${to}\0`, to === from ? '' : to, '']),
    }
    const past = this.#timestamps.at(-1 - random.longTailed(0, 600)) ?? startTs
    const readTs = toss() || past > startTs ? startTs : past
    const limit = random.pick([1, 2, 5, 100])
    switch (type) {
      case 'batch':
        return {
          ops: this.#ops(['put', 'put', 'put', 'delete']).map((op) => ({
            ...op,
            ...this.#writeOptions(op, startTs),
          })),
        }
      case 'txn':
        return { ops: this.#ops(['put', 'put', 'insert', 'delete', 'lock']) }
      case 'delete-range':
        return { ...range, limit }
      case 'get':
        return { keys: random.subset(KEYS), readTs }
      case 'scan':
        return { ...range, limit, reverse: toss(), keysOnly: toss(), readTs }
      case 'checksum':
        return { ...range, readTs }
      case 'watch':
        return {
          ...range,
          readTs: past > startTs ? startTs : past,
          keysOnly: toss(),
          previous: toss(),
        }
      case 'digest':
        return { region: random.pick(this.#world.flare?.disks.activeIds() ?? []) }
      case 'quota':
        this.#isLimited = !this.#isLimited
        return { limit: this.#isLimited ? random.pick(['bytes', 'keys'] as const) : 'none' }
    }
  }

  /** The first keys are hot, so that they have more versions than a page holds. */
  #ops(actions: readonly TextOp['action'][]): TextOp[] {
    const random = this.#random
    const keys = Array.from({ length: random.pick([1, 1, 2, 4]) }, () =>
      random.pick(random.below(3) === 0 ? KEYS.slice(0, 2) : KEYS),
    )
    return [...new Set(keys)].map((key) => {
      const action = random.pick(actions)
      const hasValue = action === 'put' || action === 'insert'
      return {
        key,
        action,
        value: hasValue ? `${this.calls.length} ${key}`.padEnd(VALUE_BYTES) : '',
      }
    })
  }

  #writeOptions({ key, action }: TextOp, startTs: bigint): Partial<TextOp> {
    const random = this.#random
    const expect = random.pick([
      undefined,
      undefined,
      undefined,
      undefined,
      0n,
      this.#versions.get(key),
    ])
    if (action === 'delete' || random.below(3) > 0) return { expect }
    const ttlMs = random.pick([1, 200, 2000])
    return random.below(3) > 0
      ? { expect, ttlMs }
      : { expect, expiryMs: Number(startTs >> 16n) + ttlMs }
  }

  #after(delayUs: number, run: () => void): void {
    this.#world.scheduler.after(delayUs, { node: '', kind: 'random-requests' }, run)
  }
}
