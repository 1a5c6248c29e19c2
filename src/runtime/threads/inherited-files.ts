/**
 * A child of Node.js inherits every descriptor without `O_CLOEXEC`: LevelDB's files, and what the program that has
 * started the node has left open.
 */

import { closeSync, existsSync, fstatSync, readdirSync, readFileSync } from 'node:fs'
import { PROCESS_FDS } from './protocol.ts'

/** Of Linux. */
const O_CLOEXEC = 0o2000000
const PASSED: ReadonlySet<number> = new Set([0, 1, 2, ...Object.values(PROCESS_FDS)])

/**
 * Call it before the process opens a file or starts a thread: what Node.js itself has open is then no file or directory.
 * The node keeps its lock on the store, because a lock of `fcntl` belongs to the process that took it.
 */
export function closeInheritedFiles(): void {
  const listing = ['/proc/self/fd', '/dev/fd'].find((path) => existsSync(path))
  if (listing === undefined) return
  for (const fd of readdirSync(listing).map(Number)) {
    if (!PASSED.has(fd) && isInherited(fd)) closeSync(fd)
  }
}

/** The flag alone does not tell, because Node.js sets it on the lowest descriptors when it starts. */
function isInherited(fd: number): boolean {
  try {
    const stats = fstatSync(fd)
    if (stats.isFile() || stats.isDirectory()) return true
    const flags = /^flags:\s*(\d+)/m.exec(readFileSync(`/proc/self/fdinfo/${fd}`, 'utf8'))?.[1]
    return flags !== undefined && (Number.parseInt(flags, 8) & O_CLOEXEC) === 0
  } catch {
    // It was the listing's own descriptor, or this is not Linux.
    return false
  }
}
