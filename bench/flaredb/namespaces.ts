/**
 * Prepares benchmark namespaces (splits them and balances their leaders) and verifies their
 * contents after each run.
 */

import {
  connect,
  type FlareClient,
  FlareError,
  type ModeName,
  type Row,
} from '../../src/client/flaredb/index.ts'
import type { BenchCluster, Member } from '../clusters.ts'
import { keyAt, keyOf, valueText } from '../load/loads.ts'
import { decimal } from '../load/template.ts'
import { sleep } from '../processes.ts'
import { KEYS } from './plan.ts'

const TIMEOUT_MS = 30_000
const POLL_MS = 50
const READ_PAGE = 5000
const CONVERGED_MS = 10_000

/** Describes the last write workload. */
export interface Written {
  readonly tag: number
  /** Total number of single-key writes. */
  readonly accesses: number
}

/** Creates a namespace and waits until it has `regions` regions with evenly spread leaders. */
export async function prepare(
  flare: FlareClient,
  { members }: BenchCluster,
  name: string,
  regions: number,
  mode: ModeName = 'strong',
): Promise<void> {
  await withRetries(() => create(flare, name, mode))
  await until(async () => (await regionsOf(flare, name)).length === 1, `${name} has a region`)
  if (regions > 1) await split(flare, name, regions)
  await until(() => balanceLeaders(flare, name, members), `the leaders of ${name} are balanced`)
}

/**
 * Names are never reused, so `exists` means that an earlier attempt succeeded but its response was
 * lost.
 */
async function create(flare: FlareClient, name: string, mode: ModeName): Promise<void> {
  try {
    await flare.admin.createNamespace(name, mode)
  } catch (error) {
    if (!(error instanceof FlareError) || error.reason !== 'exists') throw error
  }
}

/** Transfers misplaced leaders. Returns true if there were none. */
async function balanceLeaders(
  flare: FlareClient,
  name: string,
  members: BenchCluster['members'],
): Promise<boolean> {
  const wrong = (await regionsOf(flare, name)).flatMap(({ id, leader }, i) => {
    const { name: to } = members[i % members.length] as Member
    return leader === to ? [] : [{ id, to }]
  })
  await Promise.all(wrong.map(({ id, to }) => flare.admin.transfer(id, to).catch(() => {})))
  return wrong.length === 0
}

async function split(flare: FlareClient, name: string, regions: number): Promise<void> {
  const [first] = await regionsOf(flare, name)
  const keys = Array.from({ length: regions - 1 }, (_, i) =>
    keyAt(Math.round(((i + 1) * KEYS) / regions)),
  )
  await withRetries(() => flare.admin.split((first as { id: bigint }).id, keys))
  await until(
    async () => (await regionsOf(flare, name)).length === regions,
    `${name} has ${regions} regions`,
  )
}

export async function regionsOf(flare: FlareClient, name: string) {
  const regions: { readonly id: bigint; readonly leader: string }[] = []
  for await (const region of flare.admin.regions(name)) regions.push(region)
  return regions
}

/**
 * Checks that the namespace holds the values written last. Returns the discrepancy, or an empty
 * string.
 */
export function verifyContents(
  flare: FlareClient,
  name: string,
  written: Written,
): Promise<string> {
  return compare(flare.namespace(name).scan({ limit: READ_PAGE }), written)
}

async function compare(
  rows: AsyncGenerator<Pick<Row, 'key' | 'value'>>,
  { tag, accesses }: Written,
): Promise<string> {
  const passes = passesOf(accesses)
  let row = 0
  let overtaken = 0
  for await (const { key, value } of rows) {
    if (Buffer.from(key).toString() !== keyAt(row)) return `key ${row} is missing`
    const pass = passes[row] as number
    const stored = Buffer.from(value).toString()
    const isFromPass = (of: number): boolean => stored === valueText(decimal(tag), decimal(of))
    if (!isFromPass(pass)) {
      // The end of one pass overlaps with the start of the next.
      if (pass === 0 || !isFromPass(pass - 1)) return `${keyAt(row)} has an unexpected value`
      overtaken++
    }
    row++
  }
  if (row !== KEYS) return `found ${row} keys, expected ${KEYS}`
  return 2 * overtaken > KEYS ? `${overtaken} keys have the value of the previous pass` : ''
}

/**
 * Waits until all replicas of an eventual namespace converge on values from this run. Any pass may
 * win, because writes through different replicas without a causal token are ordered by the
 * replicas' clocks.
 */
export async function verifyConverged(
  { members }: BenchCluster,
  name: string,
  { tag }: Written,
): Promise<string> {
  const endMs = performance.now() + CONVERGED_MS
  for (;;) {
    const stored = await Promise.all(members.map((member) => valuesAt(member, name)))
    const [first] = stored as [string[]]
    const stray = first.findIndex((value) => !value.startsWith(decimal(tag)))
    const diverged = stored.some((values) => values.join() !== first.join())
    if (first.length === KEYS && stray < 0 && !diverged) return ''
    if (performance.now() > endMs)
      return diverged ? 'replicas differ' : `${keyAt(stray)} was not written by this run`
    await sleep(POLL_MS)
  }
}

/** Reads all values from one node, in key order. */
async function valuesAt({ endpoint }: Member, name: string): Promise<string[]> {
  const flare = connect({ endpoints: [endpoint] })
  try {
    const values: string[] = []
    for await (const { value } of flare.eventual(name).scan({ limit: READ_PAGE })) {
      values.push(Buffer.from(value).toString())
    }
    return values
  } finally {
    flare.close()
  }
}

/** Returns the last pass that wrote each key. */
function passesOf(accesses: number): readonly number[] {
  const passes = new Array<number>(KEYS)
  for (let access = Math.max(0, accesses - KEYS); access < accesses; access++) {
    passes[keyOf(access, KEYS)] = Math.floor(access / KEYS)
  }
  return passes
}

export async function until(
  check: () => Promise<boolean>,
  what: string,
  timeoutMs = TIMEOUT_MS,
): Promise<void> {
  const endMs = performance.now() + timeoutMs
  while (!(await check())) {
    if (performance.now() > endMs)
      throw new Error(`timed out after ${timeoutMs / 1000} s waiting until ${what}`)
    await sleep(POLL_MS)
  }
}

/** Retries FlareDB errors, which occur until a new cluster has elected its placement driver. */
export async function withRetries<T>(call: () => Promise<T>): Promise<T> {
  const endMs = performance.now() + TIMEOUT_MS
  for (;;) {
    try {
      return await call()
    } catch (error) {
      if (!(error instanceof FlareError) || performance.now() > endMs) throw error
      await sleep(POLL_MS)
    }
  }
}
