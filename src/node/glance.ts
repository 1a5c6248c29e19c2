/** With what the command line looks at the figures of a node whose config it has: no login, and nothing else is opened by it. */

import { writeGlance } from '../api/iam/rest/glance.ts'
import type { NodeConfig } from './config/schema.ts'

export function glanceAt({ cluster }: NodeConfig): string {
  const [secret] = [cluster.secret].flat()
  return writeGlance(secret as string, Date.now())
}
