/**
 * Checks FlareDB's liveness after all faults are healed: every region has a serving leader and
 * exactly its configured, caught-up peers, all calls have returned, and a write and a scan across
 * all regions succeed.
 */

import type { RegionInspection } from '../../../src/actors/flaredb/region/status.ts'
import type { AsyncFlareRouter } from '../../../src/api/flaredb/router/async-router.ts'
import type { Bytes } from '../../../src/base/bytes.ts'
import { bytesOf } from '../../chainfire/workload/requests.ts'
import { formatRegion } from '../../engine/checkers/regions/stored-regions.ts'
import type { Violation } from '../../engine/report.ts'
import { hasRegionActor } from '../../engine/world/inspection.ts'
import type { World } from '../../engine/world/world.ts'
import type { FlareClient } from '../workload/client.ts'
import { type KeySpace, staticValueOf } from '../workload/keys.ts'

/** The deadline in virtual time. */
const RECOVERY_TIMEOUT_US = 60_000_000
const POLL_INTERVAL_US = 250_000

export class FlareRecoveryChecker {
  readonly deadlineUs: number
  readonly #world: World
  readonly #clients: readonly FlareClient[]
  readonly #keys: KeySpace
  readonly #router: () => AsyncFlareRouter | undefined
  readonly #extraConditions: () => readonly string[]
  #done = false
  #writing = false
  #written = false
  #startedUs = 0

  constructor(
    world: World,
    clients: readonly FlareClient[],
    keys: KeySpace,
    router: () => AsyncFlareRouter | undefined,
    extraConditions: () => readonly string[],
  ) {
    this.#world = world
    this.#clients = clients
    this.#keys = keys
    this.#router = router
    this.#extraConditions = extraConditions
    this.deadlineUs = world.scheduler.nowUs + RECOVERY_TIMEOUT_US
    this.#poll()
  }

  get done(): boolean {
    return this.#done
  }

  violations(): Violation[] {
    if (this.#done) return []
    const atUs = this.#world.scheduler.nowUs
    return this.#unmet().map((message) => ({ invariant: 'liveness', message, atUs }))
  }

  #poll(): void {
    this.#done = this.#unmet().length === 0
    if (this.#done) return
    this.#write()
    const label = { node: '', kind: 'recovery' }
    this.#world.scheduler.after(POLL_INTERVAL_US, label, () => this.#poll())
  }

  #unmet(): string[] {
    const unmet: string[] = []
    if (this.#world.leader() === undefined) unmet.push('the system group has no leader')
    for (const client of this.#clients) {
      if (client.finished) continue
      unmet.push(`client ${client.name} is still waiting for a response to ${client.pending?.type}`)
    }
    if (!this.#written) unmet.push('no write across all regions succeeded after faults were healed')
    return [...unmet, ...this.#regions(), ...this.#extraConditions()]
  }

  #regions(): string[] {
    const { flare, members } = this.#world
    const unmet: string[] = []
    const peers = members.flatMap((node) =>
      this.#world.regionsOn(node).map((region) => ({ node: node.name, region })),
    )
    for (const id of flare?.disks.ids() ?? []) {
      const regionPeers = peers.filter(({ region }) => region.status.descriptor.id === id)
      if (flare?.disks.merges.isMerged(id) || flare?.disks.isDropped(id)) {
        for (const { name, shards } of members) {
          if (shards.some((shard) => hasRegionActor(shard, id)))
            unmet.push(`${name} still has a peer of merged or dropped region ${id}`)
        }
        continue
      }
      const leader = regionPeers.find(({ region }) => region.status.serving)
      const name = `region ${id}`
      if (leader === undefined) unmet.push(`${name} has no serving leader`)
      else unmet.push(...checkPeers(leader.region, regionPeers, members))
    }
    return unmet
  }

  /** Rewrites the static keys, which span all regions, with their existing values. */
  #write(): void {
    const { scheduler } = this.#world
    if (this.#written || (this.#writing && scheduler.nowUs - this.#startedUs < 6_000_000)) return
    const flare = this.#router()
    if (flare === undefined) return
    this.#writing = true
    this.#startedUs = scheduler.nowUs
    void this.#rewrite(flare).then((isWritten) => {
      this.#writing = false
      this.#written ||= isWritten
    })
  }

  async #rewrite(flare: AsyncFlareRouter): Promise<boolean> {
    const ops = this.#keys.staticKeys.map((key) => ({
      key: bytesOf(key),
      action: 'put' as const,
      value: bytesOf(staticValueOf(key)),
      ttlMs: 0,
      expect: undefined,
    }))
    const parts = await flare.batch('', ops, undefined)
    if (!parts.ok || parts.value.some(({ outcome }) => outcome.type !== 'written')) return false
    const range = {
      to: bytesOf(''),
      limit: 10_000,
      reverse: false,
      keysOnly: true,
      readTs: undefined,
    }
    let count = 0
    // A page covers only a few regions.
    for (let from: Bytes | undefined = bytesOf(''); from !== undefined; ) {
      const scan = await flare.scan('', { ...range, from })
      if (!scan.ok) return false
      count += scan.value.rows.count
      from = scan.value.next
    }
    return count >= this.#keys.staticKeys.length
  }
}

function checkPeers(
  { status, state }: RegionInspection,
  peers: readonly { readonly node: string; readonly region: RegionInspection }[],
  members: readonly { readonly name: string }[],
): string[] {
  const unmet: string[] = []
  const { descriptor } = status
  if (status.joint) unmet.push(`${formatRegion(descriptor)} is still in a joint configuration`)
  for (const { peer, store, role } of descriptor.peers) {
    const found = peers.find(({ region }) => region.status.self === peer)
    const name = `peer ${peer} of ${formatRegion(descriptor)} on ${store}`
    if (role === 'learner') unmet.push(`${name} is still a learner`)
    if (!members.some((member) => member.name === store))
      unmet.push(`${name} is outside the roster`)
    else if (found === undefined) unmet.push(`${name} is not running`)
    else if (found.region.state.appliedIndex < state.appliedIndex) {
      unmet.push(`${name} applied ${found.region.state.appliedIndex} of ${state.appliedIndex}`)
    } else if (found.region.state.locks.size !== state.locks.size) {
      unmet.push(
        `${name} has ${found.region.state.locks.size} locks, but the leader has ${state.locks.size}`,
      )
    }
  }
  for (const { node, region } of peers) {
    const { self } = region.status
    if (descriptor.peers.some(({ peer }) => peer === self)) continue
    unmet.push(`${node} has peer ${self}, which is not a member of ${formatRegion(descriptor)}`)
  }
  return unmet
}

const INTERVAL_MS = 500

/** The callback runs only on success. */
type AskOracle = (timeoutMs: number, onTimestamp: (timestamp: bigint) => void) => void

/**
 * Checks that the oracle's time advances after wall clocks are corrected. TTLs, locks and the safe
 * point depend on it.
 */
export class TimeAdvanceChecker {
  /** Set once two timestamps are about as far apart as their requests. */
  done = false
  readonly #world: World
  readonly #askOracle: AskOracle
  #lastMs: number | undefined

  constructor(world: World, askOracle: AskOracle) {
    this.#world = world
    this.#askOracle = askOracle
    this.#sample()
  }

  #sample(): void {
    if (this.done) return
    const { scheduler } = this.#world
    scheduler.after(INTERVAL_MS * 1000, { node: '', kind: 'time-runs' }, () => this.#sample())
    this.#askOracle(INTERVAL_MS, (timestamp) => {
      const ms = Number(timestamp / 65_536n)
      this.done ||= Math.abs(ms - (this.#lastMs ?? 0) - INTERVAL_MS) < INTERVAL_MS / 2
      this.#lastMs = ms
    })
  }
}
