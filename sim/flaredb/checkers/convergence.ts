/**
 * Whether eventual data came to what it must: all replicas of a region hold the same rows, and of each key the latest that
 * ever landed on any disk. What is dead may be gone.
 */

import {
  ALL_EVENTUAL,
  EventualKeys,
  readEventualRow,
} from '../../../src/actors/flaredb/rows/eventual.ts'
import { deadSince } from '../../../src/core/flaredb/eventual/rows.ts'
import type { RegionDescriptor } from '../../../src/core/flaredb/region/types.ts'
import type { KeyRange, Row } from '../../../src/storage/store.ts'
import type { World } from '../../engine/world/world.ts'
import type { Finding } from '../../engine/checkers/violation.ts'
import { keyText } from '../../engine/checkers/timeline.ts'
import { told } from './stored-regions.ts'

const ALL = { rows: 1_000_000, bytes: 1e9 }

/** What still differs; none: all is as it must be. */
export function unlike(world: World): string[] {
  return eventualRegions(world).flatMap((descriptor) => {
    const sentence = compare(world, descriptor)
    return sentence === undefined ? [] : [sentence]
  })
}

/** After all is at rest: nothing that landed anywhere is lost. */
export function checkConverged(world: World): Finding[] {
  const findings: Finding[] = []
  const { flare } = world
  if (flare === undefined) return findings
  const say = (promise: string, sentence: string): void => {
    findings.push({ promise: `eventual.${promise}`, sentence })
  }
  for (const sentence of unlike(world)) say('converged', sentence)
  const held = heldRows(world)
  for (const key of flare.eventual.keys()) {
    const latest = flare.eventual.latest(key)
    const now = held.get(key)
    if (latest === undefined || now === latest.version) continue
    if (now === undefined && latest.value === undefined) continue
    say(
      'lost',
      `${key} is ${now ?? 'gone'}, but ${latest.value ?? 'its delete'} at ${latest.version} had landed`,
    )
  }
  return findings
}

function eventualRegions({ flare }: World): readonly RegionDescriptor[] {
  const living = flare?.disks.living() ?? []
  return living
    .filter((id) => flare?.disks.modeOf(id) === 'eventual')
    .flatMap((id) => flare?.disks.newest(id) ?? [])
}

function compare(world: World, descriptor: RegionDescriptor): string | undefined {
  const holders = world.nodes.filter(
    ({ name }) => world.flare?.disks.peerOn(name, descriptor.id) !== undefined,
  )
  const range = new EventualKeys(descriptor.namespace).range(descriptor)
  const [first, ...others] = holders.map(({ name, setup }) => ({
    name,
    rows: livingRows(setup.disk, range),
  }))
  for (const other of others) {
    const differs = difference(first?.rows ?? new Map(), other.rows)
    if (differs !== undefined) {
      return `${told(descriptor)} differs on ${first?.name} and ${other.name}: ${differs}`
    }
  }
  return undefined
}

/** Rows by key that no replica may drop. */
function livingRows(disk: Disk, range: KeyRange): ReadonlyMap<string, string> {
  const rows = new Map<string, string>()
  for (const row of disk.rows.page(range, ALL).rows) {
    const read = readEventualRow(row)
    if (deadSince(read) !== undefined && read.kind === 'tombstone') continue
    rows.set(keyText(read.key), Buffer.from(row[1]).toString('latin1'))
  }
  return rows
}

function difference(
  one: ReadonlyMap<string, string>,
  other: ReadonlyMap<string, string>,
): string | undefined {
  for (const [key, row] of one) if (other.get(key) !== row) return key
  for (const key of other.keys()) if (!one.has(key)) return key
  return undefined
}

/** By key: the version that any disk of a member holds. */
function heldRows(world: World): ReadonlyMap<string, bigint> {
  const held = new Map<string, bigint>()
  for (const { setup } of world.nodes) {
    for (const row of setup.disk.rows.page(ALL_EVENTUAL, ALL).rows) {
      const { key, stamp } = readEventualRow(row)
      const version = (BigInt(stamp.ms) << 16n) | BigInt(stamp.counter)
      const name = keyText(key)
      if (version > (held.get(name) ?? 0n)) held.set(name, version)
    }
  }
  return held
}

interface Disk {
  readonly rows: { page(range: KeyRange, limit: typeof ALL): { readonly rows: readonly Row[] } }
}
