/** What the audit of a node is told when it is made: plain data. */

import type { Bytes } from '../../../base/bytes.ts'

export const AUDIT = 'audit'

export interface AuditOptions {
  /** 32 bytes: of the key pair by which peers know this node. */
  readonly signingSeed: Bytes
  /** The chain is signed so often, if it grew, and after so many records. */
  readonly checkpointMs: number
  readonly checkpointRecords: number
  /** Bytes of records beyond which the oldest are removed; 0: never. */
  readonly keepBytes: number
}

const MIB = 1024 * 1024

export const AUDIT_DEFAULTS: Omit<AuditOptions, 'signingSeed'> = {
  checkpointMs: 30_000,
  checkpointRecords: 10_000,
  keepBytes: 1024 * MIB,
}
