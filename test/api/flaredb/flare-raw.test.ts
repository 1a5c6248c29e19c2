/** `flaredb.v1.KvRaw` over scripted regions: fields as its file says, and the TypeScript client on top. */

import assert from 'node:assert/strict'
import { after, before, describe, it } from 'node:test'
import { status } from '@grpc/grpc-js'
import {
  connect,
  type FlareClient,
  NamespaceMode,
  textOf,
} from '../../../src/client/flaredb/index.ts'
import { KvRawDefinition } from '../../../src/rpc/proto/flaredb/v1/flaredb.ts'
import { type FlareDoor, openFlareDoor } from '../../support/flare-door.ts'
import { GrpcCaller } from '../../support/grpc-caller.ts'
import { key, text } from '../../support/scripted-regions.ts'

const { fullName: RAW, methods: METHODS } = KvRawDefinition
const namespace = ''

describe('KvRaw', { timeout: 20_000 }, () => {
  let door: FlareDoor
  let caller: GrpcCaller
  let client: FlareClient
  before(async () => {
    door = await openFlareDoor('m')
    door.cluster.mode = 'eventual'
    caller = new GrpcCaller(door.endpoint)
    client = connect({ endpoints: [door.endpoint] })
  })
  after(async () => {
    caller.close()
    client.close()
    await door.close()
  })

  const put = (name: string, value = name) => {
    const row = { key: key(name), value: key(value), namespace }
    return caller.call(RAW, METHODS.rawPut, { ...row, ttlMs: 0n, after: 0n })
  }
  const scan = (startKey: string, endKey: string, limit: number, reverse = false) => {
    const range = { startKey: key(startKey), endKey: key(endKey) }
    return caller.call(RAW, METHODS.rawScan, {
      ...range,
      limit,
      namespace,
      reverse,
      keysOnly: false,
    })
  }

  it('put, get, delete: what is found, and whether it was there', async () => {
    const written = await put('a', '1')
    assert.equal(written.success, true)
    const found = await caller.call(RAW, METHODS.rawGet, { key: key('a'), namespace })
    assert.deepEqual([found.found, text(found.value)], [true, '1'])
    assert.equal(found.version, written.version)
    const remove = () =>
      caller.call(RAW, METHODS.rawDelete, { key: key('a'), namespace, after: 0n })
    const [gone, again] = [await remove(), await remove()]
    assert.deepEqual(
      [gone, again].map(({ success, existed }) => [success, existed]),
      [
        [true, true],
        [true, false],
      ],
    )
    const none = await caller.call(RAW, METHODS.rawGet, { key: key('a'), namespace })
    assert.deepEqual([none.found, none.version], [false, 0n])
  })

  it('a scan goes on at next_key, over regions, and 100 rows are a page unless said otherwise', async () => {
    for (let i = 0; i < 120; i++) await put(`${i < 60 ? 'k' : 'n'}${String(i).padStart(3, '0')}`)
    const first = await scan('', '', 0)
    assert.deepEqual([first.keys.length, first.values.length, first.hasMore], [100, 100, true])
    assert.equal(first.versions.length, 100)
    const second = await scan(text(first.nextKey), '', 0)
    assert.deepEqual([second.keys.length, second.hasMore], [20, false])
    const backwards = await scan('', 'n', 3, true)
    assert.deepEqual(backwards.keys.map(text), ['k059', 'k058', 'k057'])
    assert.deepEqual([backwards.hasMore, text(backwards.nextKey)], [true, 'k057'])
  })

  it('what is out of bounds is refused before it costs anything', async () => {
    const refused = async (call: Promise<unknown>, details: RegExp) => {
      const failure = await caller.failure(call)
      assert.equal(failure.code, status.INVALID_ARGUMENT)
      assert.match(failure.details, details)
    }
    await refused(put(''), /the key is empty/)
    await refused(put('a', 'x'.repeat(2 ** 20 + 1)), /1048576 at most/)
    await refused(scan('', '', 10_241), /a limit of 10241 is too high/)
    const op = { key: key('a'), action: { $case: 'put' as const, value: key('') }, ttlMs: 0n }
    const write = { ops: [op, op], namespace, after: 0n }
    await refused(caller.call(RAW, METHODS.rawBatchWrite, write), /written twice/)
    const unsaid = { ops: [{ ...op, action: undefined }], namespace, after: 0n }
    await refused(caller.call(RAW, METHODS.rawBatchWrite, unsaid), /neither puts nor deletes/)
  })

  it('the client: batches, pages, ranges; strong calls are refused by name', async () => {
    const cache = client.eventual('default')
    const parts = await cache.batch([
      { op: 'put', key: 'p/1', value: 'one' },
      { op: 'put', key: 'a/2', value: 'two', ttlMs: 60_000 },
    ])
    assert.deepEqual(
      parts.map(({ ops, error }) => [ops, error]),
      [
        [[0], undefined],
        [[1], undefined],
      ],
    )
    const rows = await cache.getMany(['a/2', 'none', 'p/1'])
    assert.deepEqual(
      rows.map(({ value }) => textOf(value)),
      ['two', 'one'],
    )
    const seen: string[] = []
    for await (const row of cache.scan({ prefix: 'k', limit: 7 })) seen.push(textOf(row.key))
    assert.equal(seen.length, 60)
    assert.equal(await cache.delete('p/1'), true)
    assert.equal(await cache.deleteRange({ prefix: 'k' }), 60)
    assert.deepEqual((await cache.page({ prefix: 'k' })).rows, [])
    await assert.rejects(client.namespace().put('a', '1'), NamespaceMode)
    await assert.rejects(client.namespace().cas('a', '1', 0n), NamespaceMode)
    await assert.rejects(
      client.transact(async (txn) => txn.namespace('default').put('a', '1')),
      NamespaceMode,
    )
  })
})
