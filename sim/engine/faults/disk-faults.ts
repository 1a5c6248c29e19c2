/** Faults of a disk that last for a while. */

import { type SimDisk, USUAL_FREE_BYTES, USUAL_SYNC_US } from '../world/disk.ts'
import type { Fault } from './schedule.ts'

export type DiskFault = Extract<Fault, { readonly kind: 'slow-disk' | 'stall-disk' | 'full-disk' }>

/** Starts the fault and returns a function that ends it. */
export function impairDisk(disk: SimDisk, fault: DiskFault): () => void {
  switch (fault.kind) {
    case 'slow-disk':
      disk.syncUs = fault.syncUs
      return () => {
        disk.syncUs = USUAL_SYNC_US
      }
    case 'stall-disk':
      disk.stall(true)
      return () => disk.stall(false)
    case 'full-disk':
      disk.freeBytes = fault.freeBytes
      return () => {
        disk.freeBytes = USUAL_FREE_BYTES
      }
  }
}
