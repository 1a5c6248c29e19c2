/** Admission control for client writes to a region: disk pressure and the namespace's quota. */

import type { EventualOp } from '../../../core/flaredb/eventual/types.ts'
import type { Size } from '../../../core/flaredb/region/entry.ts'
import { checkQuota, containsPut, type Quota } from '../../../core/flaredb/region/limits.ts'
import type { RegionCommand, RegionError } from '../../../core/flaredb/region/types.ts'
import type { DiskAdmission } from '../../raft-peer/admission.ts'

const BUSY_RETRY_MS = 200

export class Admission {
  /** Undefined if the namespace has no known quota. */
  quota: Quota | undefined
  readonly #disk: DiskAdmission

  constructor(disk: DiskAdmission) {
    this.#disk = disk
  }

  /** Commands that delete data or finish transactions are still admitted when space is low. */
  checkCommand(command: RegionCommand, size: Size): RegionError | undefined {
    const needsSpace = () =>
      command.op === 'write' ? hasPut(command.ops) : command.op === 'prewrite'
    return this.#checkDisk(needsSpace) ?? this.#checkQuota(() => containsPut(command), size)
  }

  checkEventual(ops: readonly EventualOp[], size: Size): RegionError | undefined {
    const addsData = () => hasPut(ops)
    return this.#checkDisk(addsData) ?? this.#checkQuota(addsData, size)
  }

  #checkDisk(needsSpace: () => boolean): RegionError | undefined {
    const reason = this.#disk.checkWrite(needsSpace)
    if (reason === 'overloaded') return { reason: 'busy', retryMs: BUSY_RETRY_MS }
    return reason && { reason }
  }

  #checkQuota(addsData: () => boolean, size: Size): RegionError | undefined {
    return this.quota && addsData() ? checkQuota(this.quota, size) : undefined
  }
}

const hasPut = (ops: readonly { readonly action: string }[]): boolean =>
  ops.some(({ action }) => action === 'put')
