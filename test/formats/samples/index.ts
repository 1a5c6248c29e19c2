/** The files of the dump. */

import { backup } from './backup.ts'
import { disk } from './disk.ts'
import { records } from './records.ts'
import { replicated } from './replicated.ts'
import { runtime } from './runtime.ts'
import { wire } from './wire.ts'
import { workflows } from './workflows.ts'

export const SECTIONS = { wire, disk, replicated, records, workflows, backup, runtime }
