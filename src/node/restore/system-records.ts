/** The records of the system group that a restore drops, and the audit record that it adds. */

import { DRIVER_KEYS } from '../../actors/flaredb/system-records.ts'
import { CHANGE_LOG, HEAD_KEY, metadataRows, type RowWrite } from '../../actors/iam/rows.ts'
import { ROSTER_KEY } from '../../actors/membership/rows.ts'
import {
  BOOTSTRAP_KEY,
  KEYRING_ID,
  SESSIONS,
  tokenRecordKey,
} from '../../api/iam/tokens/records.ts'
import { INVITES_KEY } from '../../api/membership/invite-store.ts'
import { KEYS_REPLACED_KEY } from '../../api/membership/key-replacement.ts'
import type { Bytes } from '../../base/bytes.ts'
import type { BackupSummary } from '../../formats/backup/reader.ts'

/**
 * The old nodes' disks hold the key ring, which is also the only record that depends on the cluster
 * secret. The new cluster generates another, so no old access token or refresh token is valid.
 */
const KEYRING_KEY = tokenRecordKey('keyring', KEYRING_ID)

/** Names the backup as text. An audit record shows only what was written. */
const ORIGIN_KEY = 'restored-from'

const DROPPED_KEYS = new Set([
  ORIGIN_KEY,
  ROSTER_KEY,
  INVITES_KEY,
  KEYS_REPLACED_KEY,
  KEYRING_KEY,
  BOOTSTRAP_KEY,
  HEAD_KEY,
])
/** Only running nodes read the change log, and it has copies of the key ring. */
const DROPPED_RANGES = [DRIVER_KEYS, CHANGE_LOG, SESSIONS]

/** Whether a record belongs to the old cluster's nodes, or is written again by the restore. */
export const isDropped = (key: string): boolean =>
  DROPPED_KEYS.has(key) || DROPPED_RANGES.some(({ from }) => key.startsWith(from))

export const RESTORER = 'system/recovery'

export interface RestoreAudit {
  readonly clusterId: string
  /** Unix time. */
  readonly nowMs: number
  readonly reason: string
}

/** Continues the chain of administrative changes from `head`, the backup's value of `HEAD_KEY`. */
export function auditRows(
  head: Bytes | undefined,
  { header, manifest, sha256 }: BackupSummary,
  { clusterId, nowMs, reason }: RestoreAudit,
): readonly RowWrite[] {
  const revisions = manifest.groups.map(({ name, revision }) => `${name} at revision ${revision}`)
  const kind = manifest.defects.length > 0 ? 'incomplete backup' : 'backup'
  const summary = `restored from cluster ${header.clusterId}, ${kind} ${sha256}: ${revisions.join('; ')}`
  const rows = [
    { key: ORIGIN_KEY, value: new TextEncoder().encode(summary), summary },
    { key: KEYRING_KEY, value: undefined },
  ]
  const audit = {
    atMs: nowMs,
    actor: RESTORER,
    action: 'chainfire:cluster:restore',
    target: `cluster/${clusterId}`,
    source: '',
    reason,
  }
  return [...rows, ...metadataRows(head, rows, audit)]
}
