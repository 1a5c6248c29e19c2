import assert from 'node:assert/strict'
import * as iam from '../../../src/actors/chainfire/system/records.ts'
import * as flare from '../../../src/actors/flaredb/system-records.ts'
import { checkpointCodec, nodeChainKey } from '../../../src/actors/iam/audit/schemas.ts'
import { ROSTER_KEY, rosterRecord } from '../../../src/actors/membership/rows.ts'
import { createHashLock, PasswordHasher } from '../../../src/api/chainfire/auth/hasher.ts'
import * as auth from '../../../src/api/chainfire/auth/records.ts'
import { creatorOf, ownerOf } from '../../../src/api/chainfire/lease-access.ts'
import { recordKey } from '../../../src/api/iam/state/policy-rows.ts'
import { hashOfBootstrap } from '../../../src/api/iam/tokens/bootstrap.ts'
import {
  KEYS_REPLACED_KEY,
  keysReplacedRecord,
} from '../../../src/api/iam/tokens/key-replacement.ts'
import { newApiKey, parseApiKey } from '../../../src/api/iam/tokens/opaque-tokens.ts'
import * as tokens from '../../../src/api/iam/tokens/records.ts'
import { INVITES_KEY, invitesRecord } from '../../../src/api/membership/invite-store.ts'
import { REVOCATIONS_KEY, revocationsRecord } from '../../../src/api/membership/revocations.ts'
import { createSigner } from '../../../src/base/crypto.ts'
import type { RecordCodec } from '../../../src/base/record-codec.ts'
import { signCheckpoint } from '../../../src/core/access/hash-chain.ts'
import type { StateChange } from '../../../src/core/flaredb/placement/records.ts'
import { timestamp } from '../../../src/core/flaredb/region/types.ts'
import type { TokenChange, TokenRecordKind } from '../../../src/core/iam/token/records.ts'
import { idempotencyKeyOf } from '../../../src/durable/actors/code/effect-values.ts'
import { indexesOf } from '../../../src/durable/actors/code/index-entries.ts'
import { checksumOf } from '../../../src/durable/actors/protocol.ts'
import * as deploy from '../../../src/durable/api/deploy/store.ts'
import { onceOf } from '../../../src/durable/api/requests.ts'
import { encodeRowKey } from '../../../src/durable/core/collection-keys.ts'
import { countsRecord } from '../../../src/durable/core/counts.ts'
import { GcWatermarks } from '../../../src/durable/core/gc-watermarks.ts'
import { encodeValue, entriesPrefix, writeEntries } from '../../../src/durable/core/indexes.ts'
import * as durableKeys from '../../../src/durable/core/keys.ts'
import { ACTORS_NAMESPACE, ACTORS_NAMESPACE_ID } from '../../../src/durable/core/namespace.ts'
import {
  actorRecord,
  builtRecord,
  eventRecord,
  historyRecord,
  keyRecord,
  messageRecord,
  numberRecord,
  overflowRecord,
  rowRecord,
  sessionRecord,
  splitRecord,
  taskRecord,
} from '../../../src/durable/core/record.ts'
import { recordInput } from '../../../src/durable/workflows/inputs.ts'
import * as keys from '../../../src/formats/iam/keys.ts'
import { keyOfSecret, seal, secretFingerprint, unseal } from '../../../src/formats/secret-keys.ts'
import { BACKUPS_KEY, backupsRecord } from '../../../src/node/backup/ledger.ts'
import { Section } from '../section.ts'
import { counting, secret, value } from './values.ts'

export const records = new Section()

function row<T>(name: string, key: string, codec: RecordCodec<T>): void {
  records.record(
    name,
    (record: T) => ({ key, value: codec.encode(record) }),
    (stored) => codec.decode(stored.value),
  )
}

row('roster', ROSTER_KEY, rosterRecord)
row('invites', INVITES_KEY, invitesRecord)
row('scheduled backups', BACKUPS_KEY, backupsRecord)
row('revoked certificates', REVOCATIONS_KEY, revocationsRecord)
row('deployments', deploy.RECORD_KEY, deploy.deploymentsRecord)
row('deployed kinds', deploy.MANIFEST_KEY, deploy.manifestRecord)
row('replaced keys', KEYS_REPLACED_KEY, keysReplacedRecord)

row('FlareDB: timestamp window', flare.WINDOW_KEY, flare.windowRecord)
records.sample(
  'FlareDB: epoch',
  1,
  (term) => ({ key: flare.EPOCH_KEY, value: flare.encodeEpoch(term) }),
  (stored) => flare.decodeEpoch(stored.value),
)
const DRIVER_RECORDS: Record<StateChange['type'], string> = {
  store: 'store',
  namespace: 'namespace',
  drop: 'dropped namespace',
  region: 'region',
  bootstrap: 'new region',
  move: 'move',
  merge: 'merge',
  merged: 'merged region',
  recovery: 'recovery',
  ids: 'next IDs',
  'safe-point': 'safe point',
}
for (const [type, name] of Object.entries(DRIVER_RECORDS)) {
  records.record(
    `FlareDB: ${name}`,
    (record) => flare.encodeChange({ type, id: 7, value: record } as StateChange),
    (stored) => flare.decodeChange(stored.key, stored.value ?? assert.fail())?.value,
  )
}

records.record('etcd users and roles', auth.rowsOf, ([state]) => auth.decodeState(state?.value))

records.output("hash of an etcd user's password", () =>
  new PasswordHasher(createHashLock()).hash('', 'password', counting(16)),
)

records.output('owner of a lease', () =>
  ownerOf(
    [{ org: 'b', project: 'c' }, { org: 'a' }],
    creatorOf({ principal: { kind: 'user', id: 'ada' } }),
  ),
)

const TOKEN_RECORDS: Record<TokenRecordKind, string> = {
  keyring: 'key ring',
  credential: 'credential',
  issuer: 'issuer',
  revoked: 'revoked token',
  cut: 'revoked principal',
}
for (const [kind, name] of Object.entries(TOKEN_RECORDS)) {
  records.record(
    `IAM: ${name}`,
    (record) => tokens.encodeTokenChange({ kind, id: 'id', record } as TokenChange),
    (stored) => tokens.decodeTokenChange(stored.key, stored.value)?.record,
  )
}
row('IAM: session', tokens.sessionKey('id'), tokens.sessionRecord)
row('IAM: bootstrap credential', tokens.BOOTSTRAP_KEY, tokens.bootstrapRecord)
records.output('IAM: hash of the bootstrap credential', () => hashOfBootstrap('credential'))
row('IAM: checkpoint of an audit chain', nodeChainKey('chain'), checkpointCodec)
records.output('IAM: key of a policy record', () => recordKey('role', 'id'))
records.output('IAM: signature of a checkpoint', () => {
  const unsigned = { kind: 'reached', chain: 'chain', seq: 1, hash: counting(32), atMs: 2 } as const
  return signCheckpoint(unsigned, createSigner(counting(32))).signature
})
const info = { atMs: 2, actor: 'a', action: 'b', target: 'c', source: 'd', reason: 'e' }
records.sample(
  'IAM: head, change log and administrative chain',
  { ...info, number: 1, rows: [{ key: 'iam/key', deleted: false, summary: 'summary' }] },
  (record) => iam.metadataRows(undefined, [{ key: 'iam/key', value, summary: 'summary' }], record),
  (rows) => iam.decodeAdminRecord(rows.at(-1)?.value ?? assert.fail()),
)
row('IAM: start of the administrative chain', iam.ADMIN_START_KEY, iam.startRecord)
const apiKey = () => newApiKey(counting)
records.sample(
  'IAM: API key and its hash',
  { id: apiKey().id, hash: apiKey().hash },
  apiKey,
  ({ text }) => parseApiKey(text),
)
records.sample(
  'IAM: sealed key',
  value,
  (plain) =>
    [secretFingerprint(secret), seal(plain, keyOfSecret(secret), 'label', counting)] as const,
  ([, sealed]) => unseal(sealed, keyOfSecret(secret), 'label'),
)
records.sample(
  'IAM: signing key',
  true,
  () => keys.newKeyPair(counting(32), counting),
  async (pair) => (await keys.openKeyPair(pair, counting(32))) !== undefined,
)

const actor = durableKeys.actorRow({ kind: 'kind', key: 'ké' })
row('durable actor: record', actor, actorRecord)
row('durable actor: overflow', durableKeys.overflowRow(actor, 12), overflowRecord)
row('durable actor: large message', durableKeys.messageRow(actor, 12), messageRecord)
row(
  'durable actor: row',
  durableKeys.collectionRange(actor, 12).from + encodeRowKey(['é\0', -1.5, 2]),
  rowRecord,
)
row('durable actor: task', durableKeys.taskRow(actor, 12), taskRecord)
row('durable actor: session', durableKeys.sessionRow(actor, 12n), sessionRecord)
row('durable actor: event', durableKeys.eventRow(actor, 12), eventRecord)
row('durable actor: idempotency key', durableKeys.keyRow(actor, 'hash'), keyRecord)
row(
  'durable actor: large reply',
  durableKeys.keyRow(
    actor,
    durableKeys.hashOfCall({ session: timestamp(12n), sequence: 13, ackedBelow: 0 }),
  ),
  keyRecord,
)
records.output('durable actor: idempotency', () => ({
  call: {
    ...onceOf({ idempotencyKey: 'é' }, 'user/ada'),
    checksum: checksumOf({ handler: 'pay', input: '{"b": 1, "a": 2}' }),
  },
  effect: idempotencyKeyOf({ kind: 'kind', key: 'ké' }, { id: 12 }),
}))
records.output('durable actor: the key of named work', () =>
  idempotencyKeyOf({ kind: 'kind', key: 'ké' }, { id: 12, key: 'r./charge' }),
)
records.sample('durable actor: number', 300, numberRecord.encode, numberRecord.decode)
records.output('durable actor: other keys', () => ({
  namespace: [ACTORS_NAMESPACE, ACTORS_NAMESPACE_ID],
  cursor: durableKeys.cursorRow(actor, { kind: 'sender', key: 'b' }),
  deadLetter: durableKeys.deadLetterRow(actor, 12),
  queue: durableKeys.taskIndexRow(actor, 'name', 300, 12),
  header: durableKeys.headerRow('start'),
  wake: durableKeys.wakeRow('start', 300, actor),
}))
records.output('durable actor: entry of a backlog', () =>
  durableKeys.backlogRow('start', actor, 'name', 300),
)
records.output('durable actor: floors of a region', () => {
  const counters = {
    promiseMs: 1,
    messagesMs: 2,
    collectedMs: 3,
    sessionMs: 4,
    sequence: 5,
    event: 6,
  }
  return new GcWatermarks().raise(counters).watermarks
})
records.sample(
  'durable actor: entry of a history',
  '{}',
  (json) => ({ key: durableKeys.historyRow(actor, 12), value: historyRecord.encode(json) }),
  (stored) => historyRecord.decode(stored.value),
)
row('durable actor: counts of a region', durableKeys.countsRow('start'), countsRecord)
row('durable actor: built indexes', durableKeys.builtRow('start'), builtRecord)
row('durable actor: shared indexes', durableKeys.splitRow('start'), splitRecord)
records.output('durable actor: entry of an index', () => {
  // Only the text of the function counts.
  const name = Object.assign(() => 1, { toString: () => '() => 1' })
  const { ids, signature } = indexesOf({ kind: 'kind', version: 2, indexes: { name } })
  const indexed = { signature, entries: [ids.name + encodeValue(['é', -1.5])] }
  const rows: string[] = []
  const entryRows = { prefix: entriesPrefix('start', 12), storesRemovals: true }
  writeEntries(entryRows, actor, [undefined, indexed], (key) => rows.push(key))
  writeEntries(entryRows, actor, [indexed, undefined], (_, value) => rows.push(`${value}`))
  return { signature, rows }
})
records.output(
  'workflow: digest of an input',
  () => recordInput({ a: 1, b: [{ c: 'é'.repeat(1000) }] }).digest,
)
