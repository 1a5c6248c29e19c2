/** Injects faults into the threads, links and disk of a real node, whichever actors it runs. */

import type { Faults } from '../../api/admin/faults.ts'
import type { NodeName } from '../../base/ids.ts'
import type { SwarmLinks } from '../../net/swarm/swarm-links.ts'
import type { ReadyShard } from '../../runtime/threads/deps.ts'
import type { NodeShards } from '../../runtime/threads/node-shards.ts'
import type { ControlResponse } from '../../runtime/threads/protocol.ts'
import type { FaultyStore } from './faulty-store.ts'

/** The shard request that injects a `DiskFault`. */
const DISK_FAULT = 'disk-fault'

type DiskFault = { readonly stallMs: number } | { readonly full: boolean }

export type RuntimeFaults = Omit<Faults, 'transferLeader'>

export function runtimeFaults(
  shards: Pick<NodeShards, 'request' | 'requestAll' | 'requestSystem'>,
  { faults }: Pick<SwarmLinks, 'faults'>,
): RuntimeFaults {
  const onDisk = async (fault: DiskFault): Promise<void> => {
    for (const response of await shards.requestSystem(DISK_FAULT, fault)) checkResponse(response)
  }
  return {
    crashShard: async (shard) => {
      checkResponse(await shards.request(shard, 'crash'))
    },
    throwInActor: async (kind, key) => {
      const responses = await shards.requestAll('throw', { kind, key })
      if (!responses.some((response) => response.ok && response.data === true)) {
        throw new Error(`no actor ${kind}/${key} runs on this node`)
      }
    },
    blockLink: async (peer, blocked) => {
      if (blocked) faults.block(peer as NodeName, 'out')
      else faults.unblock(peer as NodeName)
    },
    stallDisk: (stallMs) => onDisk({ stallMs }),
    fillDisk: (full) => onDisk({ full }),
  }
}

export function serveDiskFaults(ready: ReadyShard, store: FaultyStore): void {
  ready.serve(DISK_FAULT, (data) => {
    Object.assign(store, data as DiskFault)
  })
}

function checkResponse(response: ControlResponse): void {
  if (!response.ok) throw new Error(response.reason)
}
