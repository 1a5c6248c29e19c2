/** Listings of regions, and manual operators that are in flight when the driver steps down. */

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Admin } from '../../../../src/actors/flaredb/placement-driver/admin.ts'
import type {
  DriverCaller,
  LeaderState,
} from '../../../../src/actors/flaredb/placement-driver/leader-state.ts'
import type { DriverError } from '../../../../src/actors/flaredb/placement-driver/protocol.ts'
import { nodeName } from '../../../../src/base/ids.ts'
import {
  RegionIndex,
  type RegionInfo,
} from '../../../../src/core/flaredb/placement/region-index.ts'
import { namespaceId, regionId } from '../../../../src/core/flaredb/region/types.ts'
import { descriptorOf } from '../../../core/flaredb/region/region-fixture.ts'

test('a step-down fails the transfers that await their region as undetermined', () => {
  const descriptor = descriptorOf()
  const to = nodeName('n1')
  const steps: ((error: undefined) => void)[] = []
  const state = {
    cluster: { regions: new Map([[descriptor.id, { descriptor, leader: to }]]) },
    sendStep: (...args: unknown[]) => steps.push(args.at(-1) as (typeof steps)[number]),
  }
  const outcomes: string[] = []
  const caller = () =>
    ({
      reply: () => outcomes.push('done'),
      reject: ({ reason }: DriverError) => outcomes.push(reason),
    }) as unknown as DriverCaller<'add-operator'>
  const admin = new Admin(state as unknown as LeaderState, () => {})
  const action = { action: 'transfer', to } as const
  const request = { kind: 'add-operator', region: descriptor.id, action } as const
  admin.handlers['add-operator'](request, caller())
  admin.handlers['add-operator'](request, caller())
  steps[0]?.(undefined)
  admin.stop()
  assert.deepEqual(outcomes, ['done', 'undetermined'])
})

test('a page of regions is in order of ID, and does not visit the other regions', () => {
  const regions = new RegionIndex()
  const visited = new Set<number>()
  for (let id = 100; id > 0; id--) {
    const [from, to] = [Uint8Array.of(100 - id), Uint8Array.of(101 - id)]
    const descriptor = descriptorOf({
      id: regionId(id),
      namespace: namespaceId(1 + (id % 2)),
      from,
      to,
    })
    regions.put({
      get descriptor() {
        visited.add(id)
        return descriptor
      },
    } as RegionInfo)
  }
  regions.delete(regionId(52))
  visited.clear()
  const pages: unknown[] = []
  const state = {
    cluster: { regions, moves: new Map(), mergeOf: () => undefined },
    reply: (_: unknown, page: { regions: RegionInfo[]; next: number }) =>
      pages.push([page.regions.map(({ descriptor }) => descriptor.id), page.next]),
  }
  const admin = new Admin(state as unknown as LeaderState, () => {})
  for (const [namespace, from] of [
    [undefined, 50],
    [namespaceId(1), 50],
    [undefined, 99],
  ] as const) {
    const request = { kind: 'list-regions', namespace, from: regionId(from), limit: 2 } as const
    admin.handlers['list-regions'](request, {} as DriverCaller<'list-regions'>)
  }
  assert.deepEqual(pages, [
    [[50, 51], 53],
    [[50, 54], 56],
    [[99, 100], undefined],
  ])
  assert.equal(visited.size, 8)
})
