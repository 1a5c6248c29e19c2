/** Where reads go: to leaders, linearizable; or to any replica of an eventual region, for what it has now. */

import type { EventualQuery } from '../../../core/eventual/types.ts'
import type { EventualRead } from '../../../wire/messages/eventual.ts'
import type { RegionRead } from '../../../wire/messages/region.ts'
import type { RangeQuery, ReadSource } from './read-calls.ts'
import type { RegionCalls } from './region-calls.ts'

export const leadersOf = (regions: RegionCalls): ReadSource => ({
  ask(region, query, attempt, done) {
    const { epoch } = region.descriptor
    const message: RegionRead = { kind: 'region.read', epoch, query }
    regions.ask(region, message, { repeatable: true, attempt }, done)
  },
})

export const replicasOf = (regions: RegionCalls): ReadSource => ({
  ask(region, query, attempt, done) {
    const { epoch } = region.descriptor
    const message: EventualRead = { kind: 'eventual.read', epoch, query: withoutSnapshot(query) }
    regions.ask(region, message, { repeatable: true, anywhere: true, attempt }, done)
  },
})

function withoutSnapshot(query: RangeQuery): EventualQuery {
  switch (query.op) {
    case 'get':
      return { op: 'get', keys: query.keys }
    case 'scan': {
      const { op, from, to, limit, reverse, keysOnly } = query
      return { op, from, to, limit, reverse, keysOnly }
    }
    case 'checksum':
      return { op: 'checksum', from: query.from, to: query.to }
  }
}
