/** The resources that a local node uses. */

import { readdirSync, readFileSync, statSync } from 'node:fs'
import { join } from 'node:path'

const BLOCK_BYTES = 512

/** A field of the process's status in /proc. Throws if there is no such process. */
export function memoryBytes(pid: number, field: string): number {
  const status = readFileSync(`/proc/${pid}/status`, 'utf8')
  return Number(new RegExp(`^${field}:\\s+(\\d+)`, 'm').exec(status)?.[1] ?? 0) * 1024
}

/** Allocated bytes, which include preallocated log files. */
export function diskBytes(directory: string): number {
  let blocks = 0
  for (const name of readdirSync(directory, { recursive: true, encoding: 'utf8' })) {
    // A compaction may have deleted the file meanwhile.
    blocks += statSync(join(directory, name), { throwIfNoEntry: false })?.blocks ?? 0
  }
  return blocks * BLOCK_BYTES
}
