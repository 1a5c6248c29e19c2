/** Mutants of the read path of backups. */

import { edit, type Mutant } from './mutant.ts'

const schedule = 'sim/schedules/backups.yaml'

export const BACKUP_MUTANTS: readonly Mutant[] = [
  {
    name: 'backup-not-pinned',
    breaks: 'a compaction keeps the versions that a running backup needs',
    edits: [
      edit(
        'core/chainfire/kv/machine.ts',
        'const pinned = this.pin(revision)',
        'const pinned = { release() {} }',
      ),
    ],
    schedule,
  },
  {
    name: 'backup-without-read-index',
    breaks: 'a backup contains every write that was acknowledged before it started',
    edits: [
      edit(
        'actors/chainfire/group/backups.ts',
        "'open-backup': (_, caller) => {",
        "'open-backup': (_, caller) => {\nif (this.#replica.raftPeer.intact) return this.#open(caller)",
      ),
    ],
    schedule,
  },
  {
    name: 'backup-of-later-leases',
    breaks: 'a backup contains exactly the leases of its revision',
    edits: [
      edit('core/chainfire/kv/machine.ts', 'leases: captured.records', 'leases: this.leases()'),
    ],
    schedule,
  },
]
