/** Tells from outside a node whether it has left its cluster. */

import { removalOf } from '../../core/membership/standing.ts'
import { readIdentity } from '../disk/data-directory.ts'

/** Whether the data directory records that its node was removed. False if it cannot be read. */
export function wasRemoved(data: string): boolean {
  try {
    const { cluster, node: name, publicKey: key } = readIdentity(data)
    return cluster !== undefined && removalOf(cluster.roster, { name, key }) !== undefined
  } catch {
    return false
  }
}
