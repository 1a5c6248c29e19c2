/** In a clone, the package's exports name a build that may be missing or older than the program. */

import { registerHooks } from 'node:module'
import { RUNS_FROM_SOURCE } from './own-files.ts'

let isRegistered = false

/** Makes users' and applications' imports of `plasma/…` on this thread resolve to the sources, if the program runs from them. */
export function preferSources(): void {
  if (!RUNS_FROM_SOURCE || isRegistered) return
  isRegistered = true
  registerHooks({
    resolve(specifier, context, next) {
      if (!specifier.startsWith('plasma/')) return next(specifier, context)
      const { conditions } = context
      try {
        return next(specifier, { ...context, conditions: [...conditions, 'plasma-source'] })
      } catch {
        // The file has its own installation of the package, which has no sources.
        return next(specifier, { ...context, conditions })
      }
    },
  })
}
