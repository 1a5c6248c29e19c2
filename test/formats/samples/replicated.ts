import * as command from '../../../src/actors/chainfire/command.ts'
import * as kv from '../../../src/actors/chainfire/rows.ts'
import { regionGroup } from '../../../src/actors/flaredb/peer-bootstrap.ts'
import {
  decodeRegionEntry,
  encodeRegionEntry,
} from '../../../src/actors/flaredb/region/log-entry.ts'
import {
  EventualKeys,
  eventualRow,
  readEventualRow,
} from '../../../src/actors/flaredb/rows/eventual.ts'
import { NamespaceKeys } from '../../../src/actors/flaredb/rows/keyspace.ts'
import * as region from '../../../src/actors/flaredb/rows/region.ts'
import { EMPTY } from '../../../src/base/bytes.ts'
import { nodeName, peerId } from '../../../src/base/ids.ts'
import type { Command, KvMeta } from '../../../src/core/chainfire/kv/types.ts'
import { versionOf, writerOf } from '../../../src/core/flaredb/eventual/hybrid-clock.ts'
import type { RegionEntry } from '../../../src/core/flaredb/region/entry.ts'
import type { ReplicaMeta } from '../../../src/core/flaredb/region/replica-state.ts'
import type { LockRow, VersionRow } from '../../../src/core/flaredb/region/rows.ts'
import { namespaceId, regionId, timestamp } from '../../../src/core/flaredb/region/types.ts'
import { decodeConfiguration, encodeConfiguration } from '../../../src/core/raft/configuration.ts'
import { Section } from '../section.ts'
import { configuration, key, keys, rowOf, value } from './values.ts'

export const replicated = new Section()

replicated.sample(
  'Raft entry: configuration',
  configuration,
  encodeConfiguration,
  decodeConfiguration,
)

const revoke: Command = { op: 'lease-revoke', id: -4n, term: 5, grantIndex: 6, guard: undefined }
replicated.sample(
  'Chainfire entry: commands',
  {
    origin: { peer: 1, generation: 2, sequence: 3 },
    commands: [revoke, { op: 'compact', revision: 7 }],
  },
  ({ origin, commands }) =>
    command.entryData(origin, command.encodeBatch(commands.map(command.encodeCommand))),
  (data) => ({
    origin: command.originOf(data),
    commands: command.decodeCommands(command.commandOf(data)),
  }),
)
replicated.record('Chainfire entry: announcement', command.announcementData, command.announcementOf)

const pair = { key, value, createRevision: 1, modRevision: 5, version: 2, lease: -3n }
replicated.sample(
  'Chainfire row: versions',
  [
    { revisionId: { main: 5, sub: 4 }, key, kv: pair },
    { revisionId: { main: 11, sub: 7 }, key, kv: undefined },
  ],
  ([put, tombstone]) =>
    new kv.RevisionRows(keys).append([
      { row: 'put', ...put },
      { row: 'tombstone', ...tombstone },
    ]),
  ([op]) => kv.readRevisions(keys, ...rowOf(op)),
)
replicated.sample(
  'Chainfire row: lease',
  { id: -1n, grantIndex: 2, ttl: 3, remaining: 4, owner: 'owner' },
  (lease) => kv.kvOp(keys, { row: 'lease', lease }),
  (op) => kv.readLease(keys, rowOf(op)),
)
const applied: KvMeta = {
  appliedIndex: 1,
  appliedTerm: 2,
  revision: 3,
  compactRevision: 4,
  finishedCompactRevision: 5,
  hash: 7,
  authEpoch: 6,
  alarms: [
    { type: 'NOSPACE', member: 8n },
    { type: 'CORRUPT', member: 9n },
  ],
}
const progress = {
  source: 10n,
  run: 11n,
  sequence: 12,
  pendingChanges: 13,
  verifiedRevision: 14,
  rejectedWrites: 15,
}
const phases = ['running', 'finished', 'aborted'] as const
replicated.sample(
  'Chainfire row: applied state',
  [applied, ...phases.map((phase) => ({ ...applied, import: { phase, ...progress } }))],
  (metas) => metas.map((meta) => kv.kvOp(keys, { row: 'meta', meta })),
  (ops) => ops.map((op) => kv.readMeta(keys, rowOf(op)[1])),
)

const namespace = namespaceId(0x01020304)
const data = new NamespaceKeys(namespace)
const version: VersionRow = {
  key,
  commitTs: timestamp(2n),
  startTs: timestamp(2n),
  kind: 'put',
  overlapped: false,
  isPrimary: false,
  expiryMs: 0,
  value: EMPTY,
}
/** Each has one flag. */
const versions: readonly VersionRow[] = [
  { ...version, expiryMs: 3, value },
  { ...version, kind: 'delete', isPrimary: true },
  { ...version, kind: 'lock', startTs: timestamp(1n) },
  { ...version, kind: 'rollback', overlapped: true },
  { ...version, startTs: timestamp(1n), expiryMs: 3, value },
]
const lock: LockRow = {
  key,
  primary: Uint8Array.of(0x70),
  primaryNamespace: namespaceId(4),
  startTs: timestamp(5n),
  ttlMs: 6,
  minCommitTs: timestamp(7n),
  action: 'put',
  value,
}
const converted = { key, version: timestamp(8n), expiryMs: 9, value }
const idempotencyKey = { session: timestamp(10n), sequence: 11, ackedBelow: 12 }
const empty: RegionEntry = {
  type: 'data',
  version: 13,
  writes: [],
  freed: { rows: 0, bytes: 0 },
  sessionResults: [],
  safePoint: undefined,
}
const safePoint = timestamp(17n)
const freed = { rows: 14, bytes: 15 }
const entries: readonly RegionEntry[] = [
  { ...empty, safePoint },
  { ...empty, freed },
  {
    ...empty,
    safePoint,
    freed,
    sessionResults: [{ idempotencyKey, version: timestamp(16n) }],
    writes: [
      { row: 'version', version: { ...version, value } },
      { row: 'drop', key, commitTs: timestamp(3n) },
      { row: 'lock', lock },
      { row: 'unlock', key },
      { row: 'converted', converted },
    ],
  },
]
replicated.sample(
  'region entry: data',
  entries,
  (all) => all.map(encodeRegionEntry),
  (all) => all.map(decodeRegionEntry),
)
replicated.sample(
  'region entry: data with spans of batches',
  {
    ...empty,
    sessionResults: [
      { idempotencyKey, version: timestamp(16n) },
      {
        idempotencyKey: { ...idempotencyKey, span: { from: 21, to: 22 } },
        version: timestamp(16n),
      },
    ],
  } as RegionEntry,
  encodeRegionEntry,
  decodeRegionEntry,
)
replicated.sample(
  'region entry: data with watermarks',
  {
    ...empty,
    freed,
    watermarks: { low: { timeMs: 18, reason: 'reason' }, floors: [19, 20] },
  } as RegionEntry,
  encodeRegionEntry,
  decodeRegionEntry,
)
replicated.sample(
  'region entry: data that raises the size',
  { ...empty, freed, found: { rows: 23, bytes: 24 } } as RegionEntry,
  encodeRegionEntry,
  decodeRegionEntry,
)
replicated.record('region entry: administration', encodeRegionEntry, decodeRegionEntry)

replicated.output('region group', () => regionGroup(regionId(1)))
replicated.sample(
  'region row: version',
  versions,
  (all) => all.map((each) => region.regionOp(data, { row: 'version', version: each })),
  (ops) => ops.map(rowOf).map(region.readVersionRow),
)
replicated.sample(
  'region row: lock',
  (['put', 'delete', 'lock'] as const).map((action) => ({ ...lock, action })),
  (all) => all.map((each) => region.regionOp(data, { row: 'lock', lock: each })),
  (ops) => ops.map(rowOf).map(region.readLockRow),
)
const hybrid = { ms: 2 ** 40 + 1, counter: 0x0203, writer: 2 ** 41 + 4 }
replicated.sample(
  'region row: eventual',
  [
    { key, timestamp: hybrid, kind: 'put', expiryMs: 5, value },
    { key, timestamp: hybrid, kind: 'tombstone', expiryMs: 0, value: EMPTY },
  ],
  (rows) => rows.map((row) => eventualRow(new EventualKeys(namespace), row)),
  (rows) => rows.map(readEventualRow),
)
replicated.output('timestamp and writer', () => [
  versionOf(hybrid),
  writerOf('0123456789abcdef'.repeat(2)),
])

const descriptor = (id: number) => ({
  id: regionId(id),
  namespace,
  from: key,
  to: value,
  epoch: { version: 4, confVer: 5 },
  peers: [],
  recoveredMs: undefined,
})
const meta: ReplicaMeta = {
  descriptor: descriptor(1),
  mergeTarget: descriptor(2),
  mergedSource: descriptor(3),
  announced: [{ peer: peerId(6), store: nodeName('n1'), incarnation: 'i', role: 'learner' }],
  mode: { mode: 'eventual', epoch: 7, sealed: true },
  conversionTs: timestamp(8n),
  watermarks: undefined,
  appliedIndex: 9,
  appliedTerm: 10,
  size: { rows: 11, bytes: 12 },
  driverEpoch: 13,
  safePoint: timestamp(14n),
  maxCommitTs: timestamp(15n),
  evictedSession: timestamp(16n),
}
replicated.sample(
  'region rows: applied state, descriptor and session',
  [
    meta,
    {
      session: timestamp(17n),
      usedAt: 18,
      ackedBelow: 19,
      results: [[20, timestamp(21n)]],
      batchResults: undefined,
    },
  ],
  ([state, session]) =>
    region.replicaOps(keys, {
      meta: state,
      descriptorChanged: true,
      sessions: { changed: [session], evicted: [] },
    }),
  ([first, second, third]) => [
    region.readReplicaMeta(keys, rowOf(first)[1], rowOf(second)[1]),
    region.readSession(rowOf(third)),
  ],
)
