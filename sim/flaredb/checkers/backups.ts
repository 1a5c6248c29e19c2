/**
 * Checks that a backup is the snapshot at its timestamp, and that its accounts have the right sum. In the
 * range of a defect, a row only has to be a committed version.
 */

import type { VersionObserver } from '../../engine/checkers/regions/version-observer.ts'
import type { Violation } from '../../engine/report.ts'
import type { Backup } from '../workload/history.ts'
import { balanceIn, type KeySpace, OPENING_BALANCE } from '../workload/keys.ts'
import { checkSnapshot } from './snapshots.ts'

export function checkBackups(
  backups: readonly Backup[],
  keys: KeySpace,
  versions: VersionObserver,
): Violation[] {
  return backups.flatMap((backup) => {
    const problem = checkBackup(backup, keys, versions)
    if (problem === undefined) return []
    return [{ invariant: 'flare.backup', message: `the backup at ${backup.timestamp}: ${problem}` }]
  })
}

function checkBackup(
  { timestamp, namespaces, defects }: Backup,
  { accounts }: KeySpace,
  versions: VersionObserver,
): string | undefined {
  for (const { name, rows } of namespaces) {
    const late = rows.find(({ key }, i) => i > 0 && key <= (rows[i - 1]?.key ?? ''))
    if (late !== undefined) return `${late.key} of ${name} is repeated or out of order`
  }
  const rows = namespaces.find(({ name }) => name === 'default')?.rows ?? []
  const isExact = (key: string): boolean =>
    !defects.some(
      ({ namespace, from, to }) =>
        ['', 'default'].includes(namespace) && key >= from && (to === '' || key < to),
    )
  const invented = rows.find(
    ({ key, value, version }) => !isExact(key) && versions.at(key, version)?.value !== value,
  )
  if (invented !== undefined) return `${invented.key} never had the value ${invented.value}`
  const total = accounts.length * OPENING_BALANCE
  const sum = rows
    .filter(({ key }) => accounts.includes(key))
    .reduce((all, { value }) => all + balanceIn(value), 0)
  if (sum !== total && accounts.every(isExact))
    return `the total balance is ${sum}, expected ${total}`
  return checkSnapshot(timestamp, versions.keys().filter(isExact), rows, versions)
}
