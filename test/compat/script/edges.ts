/** Unusual requests, among them the intended differences of KV, Watch and Lease. */

import { call, differs, pause, type Step, send, stream, until } from '../steps.ts'

const create = (request: object) =>
  stream('Watch/Watch', send({ create_request: request }), until(1), pause(50))
const deleteAll = { request_delete_range: { key: 'x/', range_end: 'x0' } }
const nested = (depth: number): object =>
  depth === 0
    ? { success: [{ request_range: { key: 'x/a' } }] }
    : { success: [{ request_txn: nested(depth - 1) }] }

export const EDGES: readonly Step[] = [
  call('KV/Put', { key: 'x/a', value: '1' }),
  differs(call('KV/Range', { key: 'x/a', sort_order: 9 }), /invalid sort option/, 'as in etcd 3.6'),
  differs(
    call('KV/Txn', { compare: [{ key: 'x/a', result: 9 }] }),
    /unknown compare/,
    'etcd lets it succeed',
  ),
  differs(
    call('KV/Txn', { compare: [{ key: 'x/a', target: 9 }] }),
    /unknown compare/,
    'etcd lets it succeed',
  ),
  call('KV/Txn', nested(40)),
  call('KV/Range', { key: 'x/a', revision: '9223372036854775807' }),
  call('KV/Range', { key: 'x/a', limit: '9223372036854775807' }),
  call('KV/Range', { key: 'x/a', min_mod_revision: '-1', max_create_revision: '-1' }),
  call('KV/Txn', {
    compare: [{ key: 'x/a', target: 'MOD', result: 'LESS', mod_revision: '9223372036854775807' }],
  }),
  differs(
    create({ key: 'x/a', start_revision: '-1' }),
    /has been compacted/,
    'etcd 3.5 accepts it',
  ),
  create({ key: 'x/a', watch_id: '-1' }),
  create({ key: 'x/a', watch_id: '-7' }),
  differs(
    create({ key: 'x/a', watch_id: '9223372036854775807' }),
    /watch_id must be/,
    'IDs are safe integers',
  ),
  create({ key: 'x/a', filters: [7] }),
  stream('Watch/Watch', send({}), send({ create_request: { key: 'x/a' } }), until(1)),
  call('Lease/LeaseTimeToLive', { ID: '0' }),
  stream('Lease/LeaseKeepAlive', send({ ID: '0' }), until(1)),
  call('Health/Check', { service: 'unknown' }),
  call('KV/Put', { key: `x/${'k'.repeat(100_000)}`, value: '1' }),
  call('KV/Txn', { success: [deleteAll] }),
  differs(
    call('KV/Txn', { success: Array.from({ length: 17 }, () => deleteAll) }),
    /more than 16 range/,
    'bounds the work',
  ),
]
