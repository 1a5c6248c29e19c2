/**
 * What is demanded of FlareDB once everything is healed: a driver, every region served, with its peers all equal,
 * none left over, none too few; every call of clients ended; a scan and a write of every kind done.
 */

import type { RegionInspection } from '../../src/actors/flaredb/region/status.ts'
import type { AsyncFlareRouter } from '../../src/api/flaredb/router/async-router.ts'
import { EMPTY } from '../../src/base/bytes.ts'
import type { Finding } from '../engine/checkers/violation.ts'
import { told } from './checkers/stored-regions.ts'
import type { FlareClient } from './workload/client.ts'
import type { KeySpace } from './workload/keys.ts'
import { bodyOf } from './workload/keys.ts'
import { bytesOf } from '../chainfire/workload/requests.ts'
import type { World } from '../engine/world/world.ts'

/** Virtual time in which all must be well again. */
const RECOVERY_US = 60_000_000
const LOOK_EVERY_US = 250_000

export class FlareRecovery {
  readonly deadlineUs: number
  readonly #world: World
  readonly #clients: readonly FlareClient[]
  readonly #keys: KeySpace
  readonly #face: () => AsyncFlareRouter | undefined
  readonly #more: () => readonly string[]
  #done = false
  #writing = false
  #written = false
  #startedUs = 0

  constructor(
    world: World,
    clients: readonly FlareClient[],
    keys: KeySpace,
    face: () => AsyncFlareRouter | undefined,
    more: () => readonly string[],
  ) {
    this.#world = world
    this.#clients = clients
    this.#keys = keys
    this.#face = face
    this.#more = more
    this.deadlineUs = world.kernel.nowUs + RECOVERY_US
    this.#look()
  }

  get done(): boolean {
    return this.#done
  }

  missing(): Finding[] {
    if (this.#done) return []
    const atUs = this.#world.kernel.nowUs
    return this.#lacking().map((sentence) => ({ promise: 'liveness', sentence, atUs }))
  }

  #look(): void {
    this.#done = this.#lacking().length === 0
    if (this.#done) return
    this.#write()
    const label = { node: '', kind: 'recovery' }
    this.#world.kernel.after(LOOK_EVERY_US, label, () => this.#look())
  }

  #lacking(): string[] {
    const lacking: string[] = []
    if (this.#world.leader() === undefined) lacking.push('group system has no leader')
    for (const client of this.#clients) {
      if (client.finished) continue
      lacking.push(`client ${client.name} still waits for an answer: ${client.open?.type}`)
    }
    if (!this.#written) lacking.push('no write over all regions was done after all was healed')
    return [...lacking, ...this.#regions(), ...this.#more()]
  }

  #regions(): string[] {
    const { flare, nodes } = this.#world
    const lacking: string[] = []
    const peers = nodes.flatMap((node) =>
      this.#world.regionsOn(node).map((region) => ({ node: node.name, region })),
    )
    for (const id of flare?.disks.ids() ?? []) {
      const own = peers.filter(({ region }) => region.status.descriptor.id === id)
      if (flare?.disks.merges.isOver(id)) {
        lacking.push(
          ...own.map(({ node }) => `${node} has a peer of region ${id}, which is merged`),
        )
        continue
      }
      const leader = own.find(({ region }) => region.status.serving)
      const name = `region ${id}`
      if (leader === undefined) lacking.push(`nobody serves ${name}`)
      else lacking.push(...unequal(leader.region, own))
    }
    return lacking
  }

  /** The same as is there already, in every region. */
  #write(): void {
    const { kernel } = this.#world
    if (this.#written || (this.#writing && kernel.nowUs - this.#startedUs < 6_000_000)) return
    const flare = this.#face()
    if (flare === undefined) return
    this.#writing = true
    this.#startedUs = kernel.nowUs
    void this.#rewrite(flare).then((isWritten) => {
      this.#writing = false
      this.#written ||= isWritten
    })
  }

  async #rewrite(flare: AsyncFlareRouter): Promise<boolean> {
    const ops = this.#keys.body.map((key) => ({
      key: bytesOf(key),
      action: 'put' as const,
      value: bytesOf(bodyOf(key)),
      ttlMs: 0,
      expect: undefined,
    }))
    const parts = await flare.batch('', ops, undefined)
    if (!parts.ok || parts.value.some(({ outcome }) => outcome.type !== 'written')) return false
    const range = { from: EMPTY, to: EMPTY, limit: 10_000, reverse: false, keysOnly: true }
    const scan = await flare.scan('', { ...range, at: undefined })
    return scan.ok && scan.value.rows.count >= this.#keys.body.length
  }
}

function unequal(
  { status, state }: RegionInspection,
  peers: readonly { readonly node: string; readonly region: RegionInspection }[],
): string[] {
  const lacking: string[] = []
  const { descriptor } = status
  if (status.joint) lacking.push(`${told(descriptor)} is between two configurations`)
  for (const { peer, store, role } of descriptor.peers) {
    const found = peers.find(({ region }) => region.status.self === peer)
    const name = `peer ${peer} of ${told(descriptor)} on ${store}`
    if (role === 'learner') lacking.push(`${name} is still a learner`)
    if (found === undefined) lacking.push(`${name} is not at work`)
    else if (found.region.state.appliedIndex < state.appliedIndex) {
      lacking.push(`${name} applied ${found.region.state.appliedIndex} of ${state.appliedIndex}`)
    } else if (found.region.state.locks.size !== state.locks.size) {
      lacking.push(`${name} has ${found.region.state.locks.size} locks of ${state.locks.size}`)
    }
  }
  for (const { node, region } of peers) {
    const { self } = region.status
    if (descriptor.peers.some(({ peer }) => peer === self)) continue
    lacking.push(`${node} has peer ${self}, which is none of ${told(descriptor)}`)
  }
  return lacking
}
