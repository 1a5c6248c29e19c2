import { globSync, mkdtempSync, readFileSync, rmSync, statSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import {
  spareStaging,
  statePrefixes,
  switchPlan,
} from '../../../src/actors/chainfire/state-keys.ts'
import { putEventualState, readEventualState } from '../../../src/actors/flaredb/rows/eventual.ts'
import * as store from '../../../src/actors/flaredb/rows/store.ts'
import { versionArea } from '../../../src/actors/flaredb/rows/value-area.ts'
import * as audit from '../../../src/actors/iam/audit/rows.ts'
import { decodeAuditRecord, encodeAuditRecord } from '../../../src/actors/iam/audit/schemas.ts'
import type { Disk } from '../../../src/actors/raft-peer/io.ts'
import * as install from '../../../src/actors/raft-peer/snapshot-install.ts'
import { Directory, readIdentity as readPeers } from '../../../src/actors/roster-group/directory.ts'
import { nodeName, peerId } from '../../../src/base/ids.ts'
import { NOOP_LOG } from '../../../src/base/ports.ts'
import type { EventualState } from '../../../src/core/flaredb/eventual/types.ts'
import { type RegionDescriptor, regionId } from '../../../src/core/flaredb/region/types.ts'
import { roster as rosterSchema } from '../../../src/core/membership/roster.ts'
import { publicKeyOf } from '../../../src/net/swarm/node-identity.ts'
import { ClientUrlStore } from '../../../src/node/cluster/client-urls.ts'
import {
  createJoinedDirectory,
  setRecovering,
  writeFormat,
} from '../../../src/node/disk/data-directory.ts'
import * as starts from '../../../src/node/disk/start-history.ts'
import { PendingJoin } from '../../../src/node/join/pending-join.ts'
import { DiskSegmentFiles } from '../../../src/storage/level/segment-files.ts'
import * as log from '../../../src/storage/raft-state.ts'
import { Reclaimer } from '../../../src/storage/reclaimer.ts'
import { sealRecord } from '../../../src/storage/record.ts'
import { batchOf, decodeBlock, opsOf, RecordEncoder } from '../../../src/storage/segments/format.ts'
import { recordRangeOp, ringRecord } from '../../../src/storage/shard-store.ts'
import type { StoreOp } from '../../../src/storage/store.ts'
import {
  decodePointer,
  encodePointer,
  headerRecordOf,
} from '../../../src/storage/values/pointer.ts'
import { collectorOp, fileSizeOp, writerOp } from '../../../src/storage/values/progress.ts'
import { MemoryStore } from '../../support/memory-store.ts'
import { unused } from '../../support/unused.ts'
import { valueFor } from '../describe.ts'
import { Section } from '../section.ts'
import { configuration, entries, group, key, keys, rowOf, value } from './values.ts'

export const disk = new Section()

const base = { index: 5, term: 6, configuration }
disk.sample(
  'Raft row: hard state',
  { term: 1, vote: peerId(2) },
  (state) => log.hardStateOp(keys, state),
  (op) => log.readHardState(keys, rowOf(op)[1]),
)
disk.sample(
  'Raft row: log base',
  base,
  (meta) => log.baseOp(keys, meta),
  (op) => log.readBase(keys, rowOf(op)[1]),
)
disk.sample(
  'Raft row: installation of a snapshot',
  base,
  (meta) => {
    const ops: StoreOp[] = []
    const io: Partial<Disk> = {
      write: (batch) => void ops.push(...batch),
      writeLog() {},
      whenAllDurable() {},
    }
    install.installSnapshot(
      io as Disk,
      group,
      meta,
      { clear: [], copy: false, finalOps: [] },
      () => {},
    )
    return ops
  },
  ([op]) => install.interruptedInstall({ read: () => rowOf(op)[1] }, keys),
)
disk.output('staged rows of a region', () => install.stagingForCopy(group).puts([[key, value]]))
disk.output('staged rows of Chainfire', () => [
  ...spareStaging(group, statePrefixes(group)[0]).puts([
    [keys.applied(), sealRecord(keys.applied(), value)],
  ]),
  ...switchPlan(group, () => undefined).finalOps,
])

disk.sample(
  'node row: peers of a group',
  {
    self: peerId(1),
    members: [{ peer: peerId(2), node: nodeName('n1'), incarnation: 'i' }],
    pins: [[peerId(2), 'i']],
  },
  (identity) => new Directory(group, identity).saveOp(),
  (op) => readPeers(group, rowOf(op)[1]),
)
disk.record('node row: peer of a region', store.peerMarkerOp, (op) =>
  store.readPeerMarker(rowOf(op)),
)
disk.output('node row: minimum version of a region', () => store.minVersionOp(regionId(9), 7))
disk.sample(
  'node row: children of a split',
  valueFor((child: readonly RegionDescriptor[]) => store.pendingChildrenOp(regionId(9), child)),
  (children) => store.pendingChildrenOp(regionId(9), children),
  (op) => store.readPendingChildren(regionId(9), () => rowOf(op)[1]),
)
disk.record(
  'region row: state of an eventual replica',
  (state: EventualState) => putEventualState(keys, state),
  (op) => readEventualState(keys, rowOf(op)[1]),
)
// Nothing reads or writes these since 0.3. Older data directories have them, so the prefix stays
// reserved.
disk.output("prefix of a local actor's rows", () => new TextEncoder().encode('akind\0"key"\0'))

disk.output('node rows: range of the peers of regions', store.peerMarkerRange)

disk.record('audit record', encodeAuditRecord, decodeAuditRecord)
disk.sample(
  'audit row: link',
  { seq: 1, link: value },
  ({ seq, link }) => audit.linkOp(seq, link),
  (op) => audit.readLinkRow(rowOf(op)),
)
disk.record('audit row: head', audit.auditStateOp, (op) => audit.readAuditState(rowOf(op)[1]))
disk.record('audit row: checkpoint', audit.checkpointOp, (op) =>
  audit.readCheckpoint('reached', rowOf(op)[1]),
)
disk.output('audit row: key of the start', () => audit.checkpointKey('begins'))
disk.record('audit row: countersignature', audit.countersignatureOp, (op) =>
  audit.readCountersignature(rowOf(op)[1]),
)
disk.sample('audit row: last copied change', 7, audit.lastCopiedOp, (op) =>
  audit.readLastCopied(rowOf(op)[1]),
)

disk.sample(
  'segment record',
  { batch: 2, entries },
  ({ batch, entries }) =>
    new RecordEncoder().encode(
      [
        { type: 'truncate', group, index: 4 },
        { type: 'compact', group, index: 1 },
        { type: 'append', group, entries, commit: 3 },
      ],
      300,
      batch,
    ),
  (record) => {
    const { offset = 0, index = 0 } = opsOf(record).at(-1) ?? {}
    return { batch: batchOf(record), entries: decodeBlock(record.subarray(offset - 300), index) }
  },
)
disk.output('shard row: batch ring', () => ringRecord(0x0102, 11))
disk.output('shard row: deleted ranges', () => {
  const reclaimer = new Reclaimer(Object.assign(new MemoryStore(), { sizeOf: unused }), 0x0102, 1)
  reclaimer.count({ type: 'delete', key, frees: 7 })
  return reclaimer.saveOps()
})
disk.output('segment name, and shard rows about segments', () => {
  const files = new DiskSegmentFiles({ directory: 'store', sync: true }, 0x0102)
  return [files.pathOf(3), recordRangeOp(0x0102, { first: 3, end: 7 })]
})
disk.sample(
  'pointer to a large value',
  { segment: 3, offset: 0x0102, length: 0x0304 },
  (pointer) => encodePointer(key, pointer),
  (stored) => decodePointer(key, stored),
)
disk.output('pointer to a large value with a header, and that header', () => {
  const stored = encodePointer(key, { segment: 3, offset: 1, length: 0x0304 }, Uint8Array.of(5, 6))
  return [stored, headerRecordOf(key, stored)]
})
disk.output('progress of the files of large values', () => [
  writerOp('versions', 2, { head: 3, freedBytes: 0x0102 }),
  collectorOp('versions', { countedBytes: 0x0304, deferredBytes: 5, costlyBytes: 6 }),
])
disk.output('size of a file of large values', () => fileSizeOp('versions', 3, 0x0102))
disk.output("name of a file of FlareDB's values", () =>
  new DiskSegmentFiles(
    { directory: 'store', sync: true },
    versionArea(0, () => true).series,
  ).pathOf(3),
)
disk.output('name of a file of large values', () =>
  new DiskSegmentFiles({ directory: 'store', sync: true }, 'values').pathOf(3),
)

// The version is only a sample value, which the dump has pinned.
const roster = { ...valueFor(rosterSchema.encode), clusterVersion: 21 }
const seed = '01'.repeat(32)
const identity = { seed, publicKey: publicKeyOf(seed), incarnation: '02'.repeat(16) }
const cluster = {
  name: 'cluster',
  members: ['n1'],
  settings: [['setting', 'value']],
  roster,
} as const
const peer = { name: nodeName('n2'), publicKey: '03'.repeat(32), host: '10.0.0.2', port: 4 }

disk.output('files of a data directory', () => {
  const path = mkdtempSync(join(tmpdir(), 'plasma-formats-'))
  try {
    createJoinedDirectory({ path, node: 'n1', identity, cluster, peers: [peer] })
    writeFormat(path, {
      ...JSON.parse(readFileSync(join(path, 'FORMAT'), 'utf8')),
      restore: { clusterId: '05'.repeat(8), isFinished: true },
      cluster: {
        ...cluster,
        provisional: {
          confirmed: { ...roster, version: 1 },
          sources: [{ key: 'key', version: 8 }],
        },
      },
    })
    starts.recordStart(path, starts.startId('seed', '06'.repeat(8)))
    starts.writePeerStarts(path, [{ name: 'n2', key: peer.publicKey, start: '07'.repeat(8) }])
    starts.markSuperseded(path, 'reason')
    setRecovering(path, true)
    new ClientUrlStore(join(path, 'members.json'), [], {}).update('n2', 'http://n2', NOOP_LOG)
    new PendingJoin(path, 'id').save({ identity, name: 'n1' })
    const files = globSync('**', { cwd: path }).filter((name) =>
      statSync(join(path, name)).isFile(),
    )
    return Object.fromEntries(
      files.sort().map((name) => [name, readFileSync(join(path, name), 'utf8')]),
    )
  } finally {
    rmSync(path, { recursive: true })
  }
})
