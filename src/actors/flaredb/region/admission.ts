/** Admission control for client writes to a region: disk pressure and the namespace's quota. */

import { checkQuota, type Quota } from '../../../core/flaredb/region/limits.ts'
import type { RegionError, Size } from '../../../core/flaredb/region/types.ts'
import type { DiskAdmission } from '../../raft-peer/admission.ts'

const BUSY_RETRY_MS = 200

export class Admission {
  /** Undefined if the namespace has no known quota. */
  quota: Quota | undefined
  readonly #disk: DiskAdmission

  constructor(disk: DiskAdmission) {
    this.#disk = disk
  }

  /** Writes that delete data or finish transactions are still admitted when space is low. */
  check(addsData: () => boolean, size: Size): RegionError | undefined {
    const reason = this.#disk.checkWrite(addsData)
    if (reason === 'overloaded') return { reason: 'busy', retryMs: BUSY_RETRY_MS }
    if (reason !== undefined) return { reason }
    return this.quota && addsData() ? checkQuota(this.quota, size) : undefined
  }
}
