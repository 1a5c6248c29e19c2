/** `Maintenance.Snapshot`. The files have different formats, but the same envelope. */

import { createHash } from 'node:crypto'
import { mkdtempSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { custom, type Step } from '../steps.ts'

export const SNAPSHOT: readonly Step[] = [
  custom('etcdctl snapshot save', async ({ etcdctl }) => {
    const directory = mkdtempSync(join(tmpdir(), 'plasma-snapshot-'))
    try {
      const path = join(directory, 'file')
      const { code, stdout } = await etcdctl(['snapshot', 'save', path])
      const file = readFileSync(path)
      const hash = createHash('sha256').update(file.subarray(0, -32)).digest()
      const output = stdout.replace(path, 'FILE')
      return `${code} ${output} ${file.length % 512} ${hash.equals(file.subarray(-32))}`
    } finally {
      rmSync(directory, { recursive: true })
    }
  }),
]
