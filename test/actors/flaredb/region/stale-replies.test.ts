/** A leader ignores replies to requests that it sent before it last stopped serving. */

import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Commands } from '../../../../src/actors/flaredb/region/commands.ts'
import { Leadership } from '../../../../src/actors/flaredb/region/leadership.ts'
import { LockResolver } from '../../../../src/actors/flaredb/region/lock-resolver.ts'
import type { Replica } from '../../../../src/actors/flaredb/region/replica.ts'
import { createScanSlots } from '../../../../src/actors/flaredb/region/scan-slots.ts'
import { Splits } from '../../../../src/actors/flaredb/region/splits.ts'
import { must } from '../../../../src/base/assert.ts'
import { nodeName } from '../../../../src/base/ids.ts'
import { composeTs } from '../../../../src/core/flaredb/region/timestamps.ts'
import { type RegionCommand, regionId } from '../../../../src/core/flaredb/region/types.ts'
import type { KeyRange, Page } from '../../../../src/storage/store.ts'
import { mutation, prewrite, put, write } from '../../../core/flaredb/region/commands.ts'
import {
  bytesOf,
  descriptorOf,
  RegionFixture,
} from '../../../core/flaredb/region/region-fixture.ts'

interface Request {
  readonly message: object
  reply(value: unknown): void
}

/** A fake leader. The test replies to its requests. */
function fakeLeader() {
  const descriptor = descriptorOf()
  const fixture = new RegionFixture(descriptor)
  const requests: Request[] = []
  const context = {
    nowMs: 0,
    log: { info() {} },
    mark() {},
    ask: (_to: unknown, message: object, _options: unknown, onResult: (result: object) => void) =>
      requests.push({ message, reply: (value) => onResult({ ok: true, value }) }),
    scan: (range: KeyRange, _limit: unknown, onPage: (page: Page) => void) =>
      onPage({ rows: fixture.disk.range(range), more: false }),
  }
  const replica = {
    context,
    id: descriptor.id,
    isLeader: true,
    intact: true,
    term: fixture.replica.appliedTerm,
    state: fixture.replica,
    get size() {
      return fixture.replica.size
    },
    descriptor,
    data: fixture.disk.keys,
    flare: { region: { splitBytes: 1, splitRows: 1 } },
    load: { forgetWork() {}, pollSplitKey() {} },
    scanSlots: createScanSlots(),
    raftPeer: { process() {} },
    requestTimestamps: (count: number, reply: () => void) =>
      requests.push({ message: { count }, reply }),
  } as unknown as Replica
  const lastRequest = () => must(requests.splice(0).at(-1), 'a request was sent')
  return { fixture, replica, context, lastRequest }
}

test('a leader does not take its max_ts from an earlier request', () => {
  const { replica, lastRequest } = fakeLeader()
  const leadership = new Leadership(replica)
  leadership.advance()
  const stale = lastRequest()
  leadership.stop()
  leadership.advance()
  const current = lastRequest()
  stale.reply(composeTs(1000, 0))
  assert.equal(leadership.evaluator, undefined)
  current.reply(composeTs(2000, 0))
  assert.equal(leadership.maxTs, composeTs(2000, 0))
})

test('the status of one transaction does not resolve the locks of another', () => {
  const { fixture, replica, context, lastRequest } = fakeLeader()
  const submitted: RegionCommand[] = []
  const commands = {
    submitInternal: (command: RegionCommand) => submitted.push(command),
  } as unknown as Commands
  const leadership = { evaluator: fixture.evaluator, oracleMs: 1e6 } as unknown as Leadership
  const resolver = new LockResolver(replica, leadership, commands)
  const lock = (key: string) => {
    const startTs = fixture.oracle.next()
    fixture.result(prewrite(startTs, key, [mutation(key, 'x')]))
    return startTs
  }
  const [first, second] = [lock('a'), lock('b')]
  const checkStatus = (nowMs: number) => {
    context.nowMs = nowMs
    resolver.tick()
    lastRequest().reply({ regions: [{ descriptor: descriptorOf(), leader: nodeName('n1') }] })
    return lastRequest()
  }
  const stale = checkStatus(1000)
  resolver.stop()
  fixture.result({ op: 'rollback', startTs: first, keys: [bytesOf('a')] })
  const current = checkStatus(3000)
  stale.reply({ op: 'txn-status', status: 'rolled-back', commitTs: undefined, ttlMs: 0 })
  assert.deepEqual(submitted, [])
  const commit = fixture.oracle.next()
  current.reply({ op: 'txn-status', status: 'committed', commitTs: commit, ttlMs: 0 })
  assert.deepEqual(submitted, [
    { op: 'commit', startTs: second, commitTs: commit, keys: [bytesOf('b')] },
  ])
})

test('a split uses only the ids that were allocated for it', () => {
  const { fixture, replica, lastRequest } = fakeLeader()
  const proposed: object[] = []
  const proposeAdmin = (entry: object) => void proposed.push(entry)
  const splits = new Splits(replica, {
    evaluator: fixture.evaluator,
    proposeAdmin,
  } as unknown as Leadership)
  for (const key of ['a', 'b', 'c', 'd']) fixture.result(write([put(key, 'x'.repeat(5000))]))
  splits.tick()
  const stale = lastRequest()
  splits.stop()
  splits.tick()
  const current = lastRequest()
  const allocate = ({ message, reply }: Request, first: number) => {
    const length = (message as { parts: number }).parts - 1
    const ids = Array.from({ length }, (_, i) => ({
      region: regionId(first + i),
      peers: [first + i],
    }))
    reply({ ids })
  }
  allocate(stale, 20)
  assert.equal(proposed.length, 0)
  allocate(current, 40)
  assert.equal(proposed.length, 1)
})
