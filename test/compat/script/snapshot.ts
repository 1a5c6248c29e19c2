/** `Maintenance.Snapshot`. The files have different formats, but the same envelope. */

import { createHash } from 'node:crypto'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { ctl, custom, differs, type Step } from '../steps.ts'

const FAILS = /^exit [1-9]/
const NOT_BBOLT = 'the file is not in bbolt format'

export const SNAPSHOT: readonly Step[] = [
  custom('etcdctl snapshot save', async ({ etcdctl, directory }) => {
    const { code, stdout } = await etcdctl(['snapshot', 'save', '$DIR/snapshot'])
    const file = readFileSync(join(directory, 'snapshot'))
    const hash = createHash('sha256').update(file.subarray(0, -32)).digest()
    return `${code} ${stdout} ${file.length % 512} ${hash.equals(file.subarray(-32))}`
  }),
  differs(ctl('snapshot status $DIR/snapshot'), FAILS, NOT_BBOLT),
  differs(ctl('snapshot restore $DIR/snapshot --data-dir=$DIR/restored'), FAILS, NOT_BBOLT),
]
