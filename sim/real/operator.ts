/**
 * Makes a schedule's administrative requests: membership changes, and region and store operations.
 */

import { mkdtempSync } from 'node:fs'
import { join } from 'node:path'
import { equalBytes } from '../../src/base/bytes.ts'
import { retryFor } from '../../src/cli/smoke/check.ts'
import type { PlasmaClient } from '../../src/client/connect.ts'
import type { FlareClient, Region } from '../../src/client/flaredb/index.ts'
import type { ClusterMember, NewMember } from '../../src/client/membership/members.ts'
import { joinArguments, LOOPBACK } from '../../src/local/cluster.ts'
import { startPlasma } from '../../src/local/process.ts'
import type { RequestedChange } from '../engine/faults/member-changes.ts'
import type { FaultOf } from '../engine/faults/schedule.ts'
import type { RandomStream } from '../engine/world/random.ts'
import type { RealCluster } from './cluster.ts'
import type { RealNode } from './node.ts'

const CHANGE_TIMEOUT_MS = 60_000
/** A removal first moves the node's regions, so it takes longer with more data. */
const REMOVAL_TIMEOUT_MS = 300_000
const RETRY_MS = 300

/** Carries out the steps `join`, `promote`, `remove` and `replace`. */
export interface MemberChanges {
  /** Rejects with the reason if the change is not made. */
  change(node: RealNode, change: RequestedChange): Promise<void>
}

/** Each method retries while its request is rejected, and finally rejects with the last reason. */
export class Operator implements MemberChanges {
  readonly #cluster: RealCluster
  readonly #flare: FlareClient
  readonly #random: RandomStream

  constructor(cluster: RealCluster, flare: FlareClient, random: RandomStream) {
    this.#cluster = cluster
    this.#flare = flare
    this.#random = random
  }

  async change(node: RealNode, change: RequestedChange): Promise<void> {
    if ('dead' in change && change.dead) await node.lose()
    switch (change.kind) {
      case 'join':
        return this.join(node, change.role)
      case 'promote':
        return this.#promote(node)
      case 'remove':
        return this.#remove(node, change.stop)
      case 'replace':
        return this.#replace(node, this.#cluster.node(change.by ?? node.name))
    }
  }

  join(node: RealNode, role: NonNullable<NewMember['role']>): Promise<void> {
    return this.#admit(node, (members) => members.find(({ name }) => name === node.name), { role })
  }

  async #replace(old: RealNode, by: RealNode): Promise<void> {
    const { id } = await this.#retry(async (_, members) => memberOf(members, old))
    const replicas = await retryFor(CHANGE_TIMEOUT_MS, () => this.#replicasOn(old))
    const lost = new Set(replicas.map(({ id }) => id))
    old.role = undefined
    await this.#admit(by, (members) => members.find(({ replaces }) => replaces === id), {
      replaces: id,
    })
    // Until the lost replicas are rebuilt, their regions have none to spare for the next fault.
    await retryFor(REMOVAL_TIMEOUT_MS, async () => {
      const replicas = await this.#replicasOn(old, by)
      if (replicas.some(({ id, learner }) => learner || lost.has(id)))
        throw new Error(`the replicas of ${old.name} have not been rebuilt`)
    })
  }

  async #replicasOn(...nodes: readonly RealNode[]): Promise<Region['peers']> {
    const replicas: Region['peers'][number][] = []
    for await (const { peers } of this.#flare.admin.regions()) replicas.push(...peers)
    return replicas.filter(({ store }) => nodes.some(({ name }) => name === store))
  }

  async #promote(node: RealNode): Promise<void> {
    await this.#retry(async (client, members) => {
      if (memberOf(members, node).role !== 'voter')
        await client.members.promote(node.name, { wait: false })
    })
  }

  async #remove(node: RealNode, stops: boolean): Promise<void> {
    const { id } = await this.#retry(async (_, members) => memberOf(members, node))
    const { role } = node
    // The node may exit before the response arrives.
    node.role = undefined
    await this.#retry(async (client, members) => {
      if (members.some((member) => member.id === id && member.state !== 'leaving'))
        await client.members.remove(id, { wait: false })
    }).catch((error) => {
      if (node.files) node.role = role
      throw error
    })
    if (!stops) return
    // From here on the node will exit, even if this wait times out.
    await this.#retry(async (client, members) => {
      if (members.some((member) => member.id === id)) await client.members.remove(id)
    }, REMOVAL_TIMEOUT_MS)
    await node.lose()
  }

  /**
   * Reserves a place unless an earlier attempt did, and runs `plasma join` with a ticket for it.
   */
  async #admit(
    node: RealNode,
    findPlace: (members: readonly ClusterMember[]) => ClusterMember | undefined,
    request: NewMember,
  ): Promise<void> {
    const { ticket, role } = await this.#retry(async (client, members) => {
      const place =
        findPlace(members) ?? (await client.members.add({ name: node.name, ...request })).member
      return { ...(await client.invites.create({ member: place.id })), role: place.role }
    })
    const { local } = this.#cluster
    // A node that replaces itself must not find its old files.
    const directory = mkdtempSync(join(local.directory, `${node.name}-`))
    await node.lose()
    const child = startPlasma([...joinArguments(node.local, ticket, directory), '--host', LOOPBACK])
    local.processes.set(node.local, child)
    if ((await child.exit).code !== 0) throw new Error(`plasma join failed: ${child.lines.at(-1)}`)
    node.files = {
      file: join(directory, `${node.name}.yaml`),
      data: join(directory, 'data', node.name),
    }
    node.role = role
    await node.start()
  }

  /** `attempt` must be safe to repeat. */
  #retry<T>(
    attempt: (client: PlasmaClient, members: readonly ClusterMember[]) => Promise<T>,
    timeoutMs = CHANGE_TIMEOUT_MS,
  ): Promise<T> {
    return retryFor(timeoutMs, async () => {
      const serving = this.#cluster.members.filter((node) => node.isListening && !node.isPaused)
      if (serving.length === 0) throw new Error('no member is up')
      const { client } = this.#random.pick(serving)
      const { members, stale } = await client.members.list()
      if (stale) throw new Error('the cluster has no leader')
      return attempt(client, members)
    })
  }

  setStore({ node, state }: FaultOf<'store'>): Promise<void> {
    return retryFor(CHANGE_TIMEOUT_MS, () => this.#flare.admin.setStore(node, state))
  }

  regions(): Promise<Region[]> {
    return regionsOf(this.#flare)
  }

  changeRegion({ action, tries }: FaultOf<'region'>): Promise<void> {
    const { admin } = this.#flare
    const pick = <T>(what: string, list: readonly T[]): T => {
      if (list.length === 0) throw new Error(`there is no ${what}`)
      return this.#random.pick(list)
    }
    return retryFor((tries - 1) * RETRY_MS, async () => {
      const regions = await this.regions()
      const { id, peers, leader, startKey, endKey } = pick('region', regions)
      const stores = peers.map(({ store }) => store)
      switch (action) {
        case 'split':
          return admin.split(id)
        case 'transfer':
          return admin.transfer(
            id,
            pick(
              'follower',
              stores.filter((store) => store !== leader),
            ),
          )
        case 'move': {
          const others = this.#cluster.members.filter(({ name }) => !stores.includes(name))
          return admin.move(
            id,
            pick('replica', stores),
            pick('store without a replica', others).name,
          )
        }
        case 'merge': {
          const touch = (end: Uint8Array, start: Uint8Array): boolean =>
            end.length > 0 && equalBytes(end, start)
          const adjacent = regions.filter(
            (other) => touch(endKey, other.startKey) || touch(other.endKey, startKey),
          )
          return admin.merge(id, pick('adjacent region', adjacent).id)
        }
      }
    })
  }
}

export async function regionsOf({ admin }: FlareClient): Promise<Region[]> {
  const regions: Region[] = []
  for await (const region of admin.regions('default')) regions.push(region)
  return regions
}

function memberOf(members: readonly ClusterMember[], node: RealNode): ClusterMember {
  const member = members.find(({ name }) => name === node.name)
  if (member === undefined) throw new Error(`${node.name} is not a member`)
  return member
}
