/** The files of the dump, and the versions that govern them. */

import { FORMAT_VERSION } from '../../../src/formats/backup/frames.ts'
import { WIRE_VERSIONS } from '../../../src/net/frame.ts'
import { DISK_VERSION } from '../../../src/node/disk/data-directory.ts'
import { backup } from './backup.ts'
import { disk } from './disk.ts'
import { records } from './records.ts'
import { replicated } from './replicated.ts'
import { wire } from './wire.ts'

const onDisk = { DISK_VERSION }
const onWire = { 'WIRE_VERSIONS.min': WIRE_VERSIONS.min, 'WIRE_VERSIONS.max': WIRE_VERSIONS.max }
const inBackups = { FORMAT_VERSION }

export const SECTIONS = {
  wire: { section: wire, versions: onWire },
  disk: { section: disk, versions: onDisk },
  replicated: { section: replicated, versions: { ...onDisk, ...onWire } },
  records: { section: records, versions: { ...onDisk, ...onWire, ...inBackups } },
  backup: { section: backup, versions: inBackups },
}
