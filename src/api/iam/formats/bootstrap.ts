/** The bootstrap credential as the ledger keeps it: nobody can make it out of this. */

import { FOLLOWED } from '../../../actors/iam/rows.ts'
import type { Bytes } from '../../../base/bytes.ts'
import { type RecordCodec, recordCodec } from '../../../base/record-codec.ts'
import { bytes, count, struct } from '../../../base/schema.ts'

export const BOOTSTRAP_KEY = `${FOLLOWED.from}bootstrap/credential`

export interface BootstrapRecord {
  /** SHA-256 of its text. */
  readonly hash: Bytes
  /** Milliseconds since 1970. */
  readonly expiresMs: number
}

export const bootstrapRecord: RecordCodec<BootstrapRecord> = recordCodec(
  struct({ hash: bytes(32), expiresMs: count }),
)
