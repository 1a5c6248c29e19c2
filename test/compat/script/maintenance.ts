/** The Maintenance service, except Snapshot. Sizes and hashes are not expected to equal etcd's. */

import { call, ctl, custom, differs, masked, type Step } from '../steps.ts'

const alarm = (action: string, type: string, memberID = 0): Step =>
  call('Maintenance/Alarm', { action, alarm: type, memberID })
const downgrade = (action: string, version: string): Step =>
  call('Maintenance/Downgrade', { action, version })
const put = (key: string, bytes = 1): Step => call('KV/Put', { key, value: 'v'.repeat(bytes) })
const withoutMember = (step: Step): Step => masked(step, /memberID:\d+/g)

/** Prints whether all members have the same hash. */
const compareHashes = (revision: number): Step =>
  custom(`etcdctl endpoint hashkv --rev=${revision}`, async ({ etcdctl, endpoints }) => {
    // A linearizable read makes a follower catch up.
    await Promise.all(endpoints.map((each) => etcdctl(['get', 'm', `--endpoints=${each}`])))
    const args = ['endpoint', 'hashkv', `--rev=${revision}`, `--endpoints=${endpoints.join(',')}`]
    const lines = (await etcdctl(args)).stdout.trim().split('\n')
    return `${lines.length} members, ${new Set(lines.map((line) => line.split(', ')[1])).size} hash`
  })

const moveLeader = (to: number): Step =>
  custom(`etcdctl move-leader to member ${to}`, async ({ etcdctl, endpoints }) => {
    const statusArgs = ['endpoint', 'status', '-w', 'simple', `--endpoints=${endpoints[to]}`]
    const id = (await etcdctl(statusArgs)).stdout.split(', ')[1] as string
    const moved = await etcdctl(['move-leader', id, `--endpoints=${endpoints.join(',')}`])
    const isLeader = (await etcdctl(statusArgs)).stdout.split(', ')[4]
    return `${moved.stdout.replace(/[0-9a-f]{12,}/g, '*')}leader: ${isLeader}`
  })

export const QUOTA_BYTES = 1_000_000

/** For a new cluster of three members with `QUOTA_BYTES`, at its leader. */
export const MAINTENANCE: readonly Step[] = [
  put('m'),
  put('m'),
  put('m'),
  alarm('ACTIVATE', 'NONE', 5),
  alarm('ACTIVATE', 'NOSPACE', 5),
  alarm('ACTIVATE', 'NOSPACE', 5),
  alarm('GET', 'CORRUPT'),
  alarm('GET', 'NOSPACE', 7),
  alarm('DEACTIVATE', 'NOSPACE'),
  alarm('DEACTIVATE', 'NONE', 5),
  put('m'),
  call('Lease/LeaseGrant', { TTL: 60 }),
  call('KV/Txn', { failure: [{ request_put: { key: 'm' } }] }),
  call('KV/Txn', { success: [{ request_delete_range: { key: 'none' } }] }),
  call('KV/Range', { key: 'm' }),
  custom('the errors in Status', async ({ etcdctl }) => {
    const { stdout } = await etcdctl(['endpoint', 'status', '-w', 'json'])
    return JSON.stringify(JSON.parse(stdout)[0].Status.errors)
  }),
  ctl('alarm list'),
  ctl('alarm disarm'),

  put('large', QUOTA_BYTES),
  withoutMember(ctl('alarm list')),
  put('m'),
  call('KV/DeleteRange', { key: 'm' }),
  call('KV/Compact', { revision: 3, physical: true }),
  ctl('defrag'),
  call('Maintenance/Defragment', {}),
  withoutMember(ctl('alarm disarm')),
  put('m'),

  compareHashes(4),
  call('Maintenance/HashKV', { revision: 2 }),
  call('Maintenance/HashKV', { revision: 99 }),
  masked(call('Maintenance/Hash', {}), /"hash": ?\d+/g),

  downgrade('VALIDATE', ''),
  downgrade('VALIDATE', '3'),
  downgrade('VALIDATE', '3.1'),
  downgrade('ENABLE', '3.7.0'),
  downgrade('CANCEL', ''),
  differs(downgrade('VALIDATE', '3.4'), /invalid downgrade target/, 'Plasma is not etcd 3.5'),

  alarm('ACTIVATE', 'CORRUPT'),
  put('m'),
  call('KV/DeleteRange', { key: 'm' }),
  differs(call('KV/Range', { key: 'm' }), /corrupt cluster/, 'wrong data must not be read'),
  alarm('DEACTIVATE', 'CORRUPT'),
  alarm('ACTIVATE', 'CORRUPT', 5),
  differs(call('Lease/LeaseRevoke', { ID: 1 }), /not found/, 'CORRUPT affects only its member'),
  alarm('DEACTIVATE', 'CORRUPT', 5),

  call('Maintenance/MoveLeader', { targetID: 5 }),
  moveLeader(1),
  call('Maintenance/MoveLeader', { targetID: 5 }),
]
