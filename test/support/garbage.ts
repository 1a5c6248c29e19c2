/** Garbage collection on demand, for tests that look for leaks. */

import { queryObjects } from 'node:v8'

class NeverInstantiated {}

/** Runs a full collection. `queryObjects` does so before it searches the heap, and needs no V8 flag. */
export function collectGarbage(): void {
  queryObjects(NeverInstantiated, { format: 'count' })
}
