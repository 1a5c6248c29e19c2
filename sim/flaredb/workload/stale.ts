/**
 * Asks as somebody would who slept for long: a region under an epoch that is over, as a router that slept through a
 * split; a store for a peer that is gone from it, as a leader that slept through its removal.
 */

import { type RegionMessage, regionActor } from '../../../src/actors/flaredb/region/protocol.ts'
import { storeActor } from '../../../src/actors/flaredb/store/protocol.ts'
import { must } from '../../../src/base/assert.ts'
import { nodeName } from '../../../src/base/ids.ts'
import { peerOf } from '../../../src/core/flaredb/region/descriptor.ts'
import { regionId } from '../../../src/core/flaredb/region/types.ts'
import { bytesOf } from '../../chainfire/workload/requests.ts'
import type { Connection, Desk, StalePeer, StaleRegion } from './client-context.ts'
import type { StaleCall } from './history.ts'

export function askStale(desk: Desk, at: Connection): void {
  const { stale } = desk.place
  const peer = desk.random.below(2) === 0 ? stale.peer(desk.random) : undefined
  const region = peer === undefined ? stale.region(desk.random) : undefined
  if (peer !== undefined) invite(desk, at, peer)
  else if (region !== undefined) write(desk, at, region)
  else desk.later(desk.random.below(desk.place.paceUs))
}

/** It must not come to life again: that is watched at its store. */
function invite(desk: Desk, at: Connection, { descriptor, peer }: StalePeer): void {
  const { id, epoch } = descriptor
  const call: StaleCall = {
    type: 'stale',
    region: id,
    version: epoch.version,
    done: false,
    ...desk.begun(),
  }
  desk.begin(call)
  const store = must(peerOf(descriptor, peer), 'it was there').store
  at.external.ask(
    storeActor.ref(store, store),
    { kind: 'create-peer', descriptor, peer },
    2000,
    () => {
      if (desk.open === call) desk.end()
    },
  )
}

function write(desk: Desk, at: Connection, target: StaleRegion): void {
  const { region, version, confVer, node, key } = target
  const call: StaleCall = { type: 'stale', region, version, done: false, ...desk.begun() }
  desk.begin(call)
  const message: RegionMessage<'write'> = {
    kind: 'write',
    stamp: undefined,
    epoch: { version, confVer },
    command: {
      op: 'write',
      ops: [
        {
          key: bytesOf(key),
          action: 'put',
          value: bytesOf(desk.unique()),
          ttlMs: 0,
          expect: undefined,
        },
      ],
      idempotencyKeys: [],
    },
  }
  const to = regionActor.ref(nodeName(node), String(regionId(region)))
  at.external.ask(to, message, 2000, (result) => {
    if (desk.open !== call) return
    call.done = result.ok
    desk.end()
  })
}
