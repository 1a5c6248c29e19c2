/**
 * `store/RECOVERING` exists while a forced recovery changes the store and then `FORMAT`. In between,
 * the node would lead its groups alone under the old cluster's ID.
 */

import { existsSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { withDirectoryErrors } from '../disk/data-directory.ts'
import { syncDirectory } from '../disk/start-history.ts'
import { NodeError } from '../error.ts'

const markerOf = (data: string): string => join(data, 'store', 'RECOVERING')

export const isRecovering = (data: string): boolean => existsSync(markerOf(data))

/** Durable when it returns. Throws `NodeError`. */
export function setRecovering(data: string, recovering: boolean): void {
  withDirectoryErrors(data, () => {
    if (recovering) writeFileSync(markerOf(data), '', { flush: true })
    else rmSync(markerOf(data))
    syncDirectory(join(data, 'store'))
  })
}

/** Throws `NodeError` if the node must not start. */
export function checkNotRecovering(data: string): void {
  if (!isRecovering(data)) return
  throw new NodeError(
    `the recovery of ${data} is not finished; run plasma recover --force-new-cluster again`,
  )
}
