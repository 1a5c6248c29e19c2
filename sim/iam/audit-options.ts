/** The audit of a simulated node: small, so that a short run signs often and removes old records. */

import type { AuditOptions } from '../../src/actors/iam/audit/options.ts'
import { sha256 } from '../../src/base/crypto.ts'
import { keyBytes } from '../../src/core/chainfire/mvcc/key-text.ts'
import type { DeskOptions } from '../../src/core/iam/audit/desk.ts'

export const auditOptions = (node: string): AuditOptions => ({
  signingSeed: sha256(keyBytes(`key of ${node}`)),
  checkpointMs: 700,
  checkpointRecords: 40,
  keepBytes: 200_000,
})

export const DESK: DeskOptions = { allowsEvery: 3, whenFull: 'drop-allows', room: 60 }
