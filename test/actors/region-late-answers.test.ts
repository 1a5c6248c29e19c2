/** What a leader asked in a time that is over: its answer says nothing to what it asks now. */

import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Commands } from '../../src/actors/flaredb/region/commands.ts'
import { Heat } from '../../src/actors/flaredb/region/heat.ts'
import { Leadership } from '../../src/actors/flaredb/region/leadership.ts'
import type { Replica } from '../../src/actors/flaredb/region/replica.ts'
import { Resolver } from '../../src/actors/flaredb/region/resolver.ts'
import { Splits } from '../../src/actors/flaredb/region/splits.ts'
import { nodeName } from '../../src/base/ids.ts'
import { compose } from '../../src/core/region/timestamps.ts'
import { type RegionCommand, type RegionDescriptor, regionId } from '../../src/core/region/types.ts'
import type { AskOutcome, Context } from '../../src/runtime/actor.ts'
import { address } from '../../src/runtime/address.ts'
import type { Message } from '../../src/runtime/message.ts'
import type { DriverSplitIds } from '../../src/wire/messages/driver-stores.ts'
import { mutation, prewrite, put, write } from '../core/region/commands.ts'
import { bytesOf, descriptorOf, RegionBed } from '../core/region/region-bed.ts'

const NODE = nodeName('n1')

/** A leader's replica; what it asks is answered by the test. */
function leading(descriptor: RegionDescriptor = descriptorOf()) {
  const bed = new RegionBed(descriptor)
  const asked: { readonly message: Message; readonly tag: string }[] = []
  const scans: string[] = []
  const proposed: Uint8Array[] = []
  const replica = {
    id: descriptor.id,
    leads: true,
    whole: true,
    term: bed.replica.appliedTerm,
    state: bed.replica,
    get size() {
      return bed.replica.size
    },
    descriptor,
    data: bed.disk.keys,
    options: { node: NODE },
    flare: { region: { splitBytes: 1, splitRows: 1 } },
    raft: {
      propose: (data: Uint8Array) => ({ ok: true, index: proposed.push(data), term: 1 }),
    },
  } as unknown as Replica
  const context = {
    nowMs: 0,
    self: address(NODE, 'region', '7'),
    random: () => 0,
    log: { info: () => {} },
    mark: () => {},
    ask: (_: unknown, message: Message, { tag }: { tag: string }) => asked.push({ message, tag }),
    scan: (_range: unknown, _limit: unknown, tag: string) => scans.push(tag),
  } as unknown as Context
  const take = () => asked.splice(0).at(-1) as { message: Message; tag: string }
  return { bed, replica, context, take, scans, proposed }
}

const told = (message: object): AskOutcome =>
  ({ ok: true, message, from: address(NODE, 'region', '7') }) as unknown as AskOutcome
const stamps = (ms: number) => told({ kind: 'oracle.stamps-are', first: compose(ms, 0), count: 1 })

test('a timestamp that was asked for before is not the one that a leader begins with', () => {
  const { replica, context, take } = leading()
  const leadership = new Leadership(replica)
  leadership.advance(context)
  const before = take()
  leadership.end()
  leadership.advance(context)
  const now = take()
  leadership.drawn(before.tag, stamps(1000), context)
  assert.equal(leadership.evaluator, undefined)
  leadership.drawn(now.tag, stamps(2000), context)
  assert.equal(leadership.maxTs, compose(2000, 0))
})

test('the fate of one transaction does not end another', () => {
  const { bed, replica, context, take } = leading()
  const done: RegionCommand[] = []
  const commands = { own: (command: RegionCommand) => done.push(command) } as unknown as Commands
  const leadership = { evaluator: bed.evaluator, clockMs: () => 1e6 } as unknown as Leadership
  const resolver = new Resolver(replica, leadership, commands)
  const starts = ['a', 'b'].map((key) => {
    const start = bed.oracle.draw()
    bed.result(prewrite(start, key, [mutation(key, 'x')]))
    return start
  })
  const region = { descriptor: descriptorOf(), leader: NODE }
  const routes = told({ kind: 'driver.routes-are', regions: [region] })
  const fateOf = (at: number) => {
    resolver.tick({ ...context, nowMs: at })
    resolver.answered(take().tag, routes, context)
    return take().tag
  }
  const first = fateOf(1000)
  resolver.end()
  bed.result({ op: 'rollback', start: starts[0] as never, keys: [bytesOf('a')] })
  const second = fateOf(3000)
  const is = (fate: 'committed' | 'rolled-back', commit: unknown) =>
    told({ kind: 'region.write-done', result: { op: 'txn-is', fate, commit, ttlMs: 0 } })
  resolver.answered(first, is('rolled-back', undefined), context)
  assert.deepEqual(done, [])
  const commit = bed.oracle.draw()
  resolver.answered(second, is('committed', commit), context)
  assert.deepEqual(done, [{ op: 'commit', start: starts[1], commit, keys: [bytesOf('b')] }])
})

test('a split takes the ids that were given for it', () => {
  const { bed, replica, context, take, scans, proposed } = leading()
  const leadership = { evaluator: bed.evaluator } as unknown as Leadership
  const splits = new Splits(replica, leadership, new Heat(0))
  for (const key of ['a', 'b', 'c', 'd']) bed.result(write([put(key, 'x'.repeat(5000))]))
  const rows = bed.disk.range(bed.disk.keys.versions(replica.descriptor))
  const sampled = () => {
    splits.tick(context)
    splits.page(scans.splice(0).at(-1) as string, rows, false, context)
    return take()
  }
  const before = sampled()
  splits.end()
  const now = sampled()
  const idsFor = ({ message }: typeof now, first: number) => {
    const children = (message as DriverSplitIds).parts - 1
    const ids = Array.from({ length: children }, (_, i) => ({
      region: regionId(first + i),
      peers: [first + i],
    }))
    return told({ kind: 'driver.split-ids-are', ids })
  }
  splits.ids(before.tag, idsFor(before, 20), context)
  assert.equal(proposed.length, 0)
  splits.ids(now.tag, idsFor(now, 40), context)
  assert.equal(proposed.length, 1)
})
