/** Namespaces of the bench: cut into regions, led by all nodes alike, filled, and read back after each row. */

import {
  connect,
  type FlareClient,
  FlareError,
  type ModeName,
  type Row,
} from '../../src/client/flaredb/index.ts'
import type { Contender, Member } from '../contenders.ts'
import { keyAt, keyOf, valueText } from '../load/loads.ts'
import { decimal } from '../load/template.ts'
import { sleep } from '../processes.ts'
import { KEYS } from './plan.ts'

const PATIENCE_MS = 30_000
const LOOK_MS = 50
const READ_PAGE = 5000
const CONVERGED_MS = 10_000

/** What the last row wrote. */
export interface Written {
  readonly tag: number
  /** Writes of single keys, in all. */
  readonly accesses: number
}

/** Resolves once it has as many regions and each node leads its share. */
export async function prepare(
  flare: FlareClient,
  { members }: Contender,
  name: string,
  regions: number,
  mode: ModeName = 'strong',
): Promise<void> {
  await patiently(() => create(flare, name, mode))
  await until(async () => (await regionsOf(flare, name)).length === 1, `${name} has a region`)
  if (regions > 1) await cut(flare, name, regions)
  await until(() => spread(flare, name, members), `all nodes lead regions of ${name} alike`)
}

/** One that is there already was made by a try whose answer got lost: no name is used twice. */
async function create(flare: FlareClient, name: string, mode: ModeName): Promise<void> {
  try {
    await flare.admin.createNamespace(name, mode)
  } catch (error) {
    if (!(error instanceof FlareError) || error.reason !== 'exists') throw error
  }
}

/** Whether each node leads its share; hands on what another is to lead. */
async function spread(
  flare: FlareClient,
  name: string,
  members: Contender['members'],
): Promise<boolean> {
  const wrong = (await regionsOf(flare, name)).flatMap(({ id, leader }, i) => {
    const { name: to } = members[i % members.length] as Member
    return leader === to ? [] : [{ id, to }]
  })
  await Promise.all(wrong.map(({ id, to }) => flare.admin.transfer(id, to).catch(() => {})))
  return wrong.length === 0
}

async function cut(flare: FlareClient, name: string, regions: number): Promise<void> {
  const [first] = await regionsOf(flare, name)
  const keys = Array.from({ length: regions - 1 }, (_, i) =>
    keyAt(Math.round(((i + 1) * KEYS) / regions)),
  )
  await patiently(() => flare.admin.split((first as { id: bigint }).id, keys))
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

/** Why what the namespace holds is not what was written last; empty if it is. */
export function readBack(flare: FlareClient, name: string, written: Written): Promise<string> {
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
    if (Buffer.from(key).toString() !== keyAt(row)) return `key ${row} is not there`
    const pass = passes[row] as number
    const held = Buffer.from(value).toString()
    const due = (of: number): boolean => held === valueText(decimal(tag), decimal(of))
    if (!due(pass)) {
      // The end of one pass and the beginning of the next are under way together.
      if (pass === 0 || !due(pass - 1)) return `${keyAt(row)} holds another value than was put`
      overtaken++
    }
    row++
  }
  if (row !== KEYS) return `${row} keys, ${KEYS} due`
  return 2 * overtaken > KEYS ? `${overtaken} keys hold the last value but one` : ''
}

/**
 * The same of an eventual namespace: soon all replicas hold the same, of every key a value of the row. Of which pass
 * is left open: whoever writes by way of several replicas and does not say what came before is ordered by their clocks.
 */
export async function readBackSoon(
  { members }: Contender,
  name: string,
  { tag }: Written,
): Promise<string> {
  const endMs = performance.now() + CONVERGED_MS
  for (;;) {
    const held = await Promise.all(members.map((member) => valuesAt(member, name)))
    const [first] = held as [string[]]
    const stray = first.findIndex((value) => !value.startsWith(decimal(tag)))
    const apart = held.some((values) => values.join() !== first.join())
    if (first.length === KEYS && stray < 0 && !apart) return ''
    if (performance.now() > endMs)
      return apart ? 'replicas differ' : `${keyAt(stray)} is not of the row`
    await sleep(LOOK_MS)
  }
}

/** Of all keys in their order, as one node has them. */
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

/** Of each key, the last pass that wrote it. */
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
  patienceMs = PATIENCE_MS,
): Promise<void> {
  const endMs = performance.now() + patienceMs
  while (!(await check())) {
    if (performance.now() > endMs) throw new Error(`after ${patienceMs / 1000} s, not yet: ${what}`)
    await sleep(LOOK_MS)
  }
}

/** A cluster that has just come up finds its driver first. */
export async function patiently<T>(call: () => Promise<T>): Promise<T> {
  const endMs = performance.now() + PATIENCE_MS
  for (;;) {
    try {
      return await call()
    } catch (error) {
      if (!(error instanceof FlareError) || performance.now() > endMs) throw error
      await sleep(LOOK_MS)
    }
  }
}
