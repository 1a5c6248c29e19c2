/** Decodes the actors' logs in backups. */

import { keyBytes } from '../../src/base/bytes.ts'
import { actorOfRow, parseRow } from '../../src/core/durable/keys.ts'
import { actorRecord } from '../../src/core/durable/record.ts'
import { ACTORS_NAMESPACE } from '../../src/core/flaredb/region/actors-namespace.ts'
import type { Backup } from '../flaredb/workload/history.ts'
import type { LedgerBackup } from './checkers/backups.ts'
import { logOf } from './checkers/calls.ts'
import type { Logs } from './checkers/effects.ts'

/** Leaves out the backups with defects, which need not be consistent. */
export const decodeBackups = (backups: readonly Backup[]): LedgerBackup[] =>
  backups
    .filter(({ defects }) => defects.length === 0)
    .map((backup) => ({ chosenUs: 0, ...backup, logs: logsIn(backup) }))

function logsIn({ namespaces }: Backup): Logs {
  const rows = namespaces.find(({ name }) => name === ACTORS_NAMESPACE)?.rows ?? []
  return new Map(
    rows.flatMap(({ key, value }) => {
      if (parseRow(keyBytes(key)).type !== 'record') return []
      const { state } = actorRecord.decode(keyBytes(value))
      return [[actorOfRow(key).key, state === '' ? [] : logOf(JSON.parse(state))] as const]
    }),
  )
}
