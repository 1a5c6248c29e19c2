/**
 * Checks eventual namespaces. Acknowledged writes and read results must be durable, and all
 * replicas must converge on the latest version that any disk ever stored. Tombstones and expired
 * rows may have been collected.
 */

import type { RegionDescriptor } from '../../../src/core/flaredb/region/types.ts'
import type { KeyRange, Row } from '../../../src/storage/store.ts'
import {
  type EventualObserver,
  versionOf,
} from '../../engine/checkers/regions/eventual-observer.ts'
import { formatRegion } from '../../engine/checkers/regions/stored-regions.ts'
import { keyText } from '../../engine/checkers/timeline.ts'
import { shownBy, type Violation } from '../../engine/report.ts'
import { ALL_EVENTUAL, EventualKeys, readEventualRow } from '../../engine/world/decoders.ts'
import type { World } from '../../engine/world/world.ts'
import type { EventualCall, EventualWriteCall } from '../workload/history.ts'
import { checkEventualRead } from './eventual-reads.ts'

const UNLIMITED = { rows: 1_000_000, bytes: 1e9 }

/** Describes each region whose replicas still differ. */
export function divergentRegions(world: World): string[] {
  return eventualRegions(world).flatMap((descriptor) => {
    const message = compare(world, descriptor)
    return message === undefined ? [] : [message]
  })
}

/** Checks, after recovery, that replicas are identical and that no durable write was lost. */
export function checkConverged(world: World): Violation[] {
  const violations: Violation[] = []
  const { flare } = world
  if (flare === undefined) return violations
  const report = (invariant: string, message: string): void => {
    violations.push({ invariant: `eventual.${invariant}`, message })
  }
  for (const message of divergentRegions(world)) report('converged', message)
  const stored = latestVersions(world)
  const nowMs = latestTimeMs(world)
  for (const key of flare.eventual.keys()) {
    const latest = flare.eventual.latest(key)
    const current = stored.get(key)
    if (latest === undefined || current === latest.version) continue
    if (current === undefined && (latest.value === undefined || hasExpired(latest, nowMs))) continue
    report(
      'lost',
      `${key} is ${current ?? 'missing'}, but ${latest.value ?? 'its deletion'} at ${latest.version} was durable`,
    )
  }
  return violations
}

const latestTimeMs = (world: World): number => Math.max(...world.clusterTimesMs())

const hasExpired = ({ expiryMs }: { readonly expiryMs: number }, nowMs: number): boolean =>
  expiryMs > 0 && expiryMs <= nowMs

function eventualRegions({ flare }: World): readonly RegionDescriptor[] {
  const active = flare?.disks.activeIds() ?? []
  return active
    .filter((id) => flare?.disks.modeOf(id) === 'eventual')
    .flatMap((id) => flare?.disks.newest(id) ?? [])
}

function compare(world: World, descriptor: RegionDescriptor): string | undefined {
  const replicas = world.members.filter(
    ({ name }) => world.flare?.disks.peerOn(name, descriptor.id) !== undefined,
  )
  const range = new EventualKeys(descriptor.namespace).range(descriptor)
  const nowMs = latestTimeMs(world)
  const [first, ...others] = replicas.map(({ name, setup }) => ({
    name,
    rows: retainedRows(setup.disk, range, nowMs),
  }))
  for (const other of others) {
    const differingKey = difference(first?.rows ?? new Map(), other.rows)
    if (differingKey !== undefined) {
      return `${formatRegion(descriptor)} differs on ${first?.name} and ${other.name}: ${differingKey}`
    }
  }
  return undefined
}

/** Returns the rows, by key, without the tombstones and expired rows that a replica may collect. */
function retainedRows(disk: Disk, range: KeyRange, nowMs: number): ReadonlyMap<string, string> {
  const rows = new Map<string, string>()
  for (const row of disk.rows.page(range, UNLIMITED).rows) {
    const read = readEventualRow(row)
    if (read.kind === 'tombstone' || hasExpired(read, nowMs)) continue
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

/** Returns the highest version of each key on the disk of any member. */
function latestVersions(world: World): ReadonlyMap<string, bigint> {
  const stored = new Map<string, bigint>()
  for (const { setup } of world.members) {
    for (const row of setup.disk.rows.page(ALL_EVENTUAL, UNLIMITED).rows) {
      const { key, timestamp } = readEventualRow(row)
      const version = versionOf(timestamp)
      const name = keyText(key)
      if (version > (stored.get(name) ?? 0n)) stored.set(name, version)
    }
  }
  return stored
}

interface Disk {
  readonly rows: {
    page(range: KeyRange, limit: typeof UNLIMITED): { readonly rows: readonly Row[] }
  }
}

/**
 * Checks that acknowledged writes and read results were durable before the call returned, and that
 * writes respect `after` and their TTL.
 */
export function checkEventualCalls(
  calls: readonly EventualCall[],
  observer: EventualObserver,
): Violation[] {
  return calls.flatMap((call) =>
    call.type === 'write' ? checkWrite(call, observer) : checkEventualRead(call, observer),
  )
}

function checkWrite(call: EventualWriteCall, observer: EventualObserver) {
  const { client, ops, after, subBatches, returnUs } = call
  const violations: Violation[] = []
  const report = (invariant: string, message: string): void => {
    violations.push({ invariant: `eventual.${invariant}`, message, ...shownBy(call) })
  }
  for (const { ops: positions, version } of subBatches) {
    if (after !== undefined && version <= after) {
      report('after', `${client} wrote version ${version}, which is not after ${after}`)
    }
    for (const index of positions) {
      const { key, value, ttlMs } = ops[index] as EventualWriteCall['ops'][number]
      const durable = observer
        .rowsOf(key)
        .find((row) => row.version === version && row.value?.trimEnd() === value)
      const expiryMs = value === undefined || ttlMs === 0 ? 0 : Number(version >> 16n) + ttlMs
      if (durable !== undefined && durable.expiryMs !== expiryMs)
        report(
          'ttl',
          `${client}'s write ${key} = ${value} expires at ${durable.expiryMs}, not at ${expiryMs}`,
        )
      if (durable !== undefined && durable.atUs <= (returnUs ?? 0)) continue
      report(
        'acknowledged',
        `${client}'s write ${key} = ${value} at ${version} was acknowledged before it was durable`,
      )
    }
  }
  return violations
}
