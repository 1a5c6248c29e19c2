/** For file operations that a node can run without, such as updating a cache. */

import type { Log } from './ports.ts'

/** Runs `update`. If it throws, logs a warning and returns false. */
export function tryUpdateFile(file: string, log: Log, update: () => void): boolean {
  try {
    update()
    return true
  } catch (error) {
    const reason = error instanceof Error ? error.message : String(error)
    log.warn({ file, reason }, 'cannot update a file; continuing without it')
    return false
  }
}
