/** Garbage collection on demand, for tests that look for leaks. */

import { setFlagsFromString } from 'node:v8'
import { runInNewContext } from 'node:vm'

setFlagsFromString('--expose-gc')

/** Runs a full collection. The flag affects only contexts that are created after it is set. */
export const collectGarbage: () => void = runInNewContext('gc')
