/**
 * The names of scheduled backups, such as `prod_5f0c2a9d41e7b368_n1_20270102T093000Z.backup`. A
 * name has the cluster's name and ID, the node that took the backup, and the time at which it
 * began. With the ID, a restored or new cluster never deletes the old one's files.
 */

import { INCOMPLETE_SUFFIX, PARTIAL_SUFFIX } from './file.ts'

export interface BackupFile {
  readonly name: string
  readonly node: string
  /** When the backup began, in Unix milliseconds. */
  readonly startedMs: number
  /**
   * An incomplete backup has defects, and a partial one was not written to its end. An unchecked
   * one looks good, but the ledger does not say that it was read back.
   */
  readonly state: 'good' | 'incomplete' | 'partial' | 'unchecked'
}

/** The names of clusters and nodes cannot contain `_`. */
export const clusterPrefix = (cluster: string, clusterId: string): string =>
  `${cluster}_${clusterId}_`

export const backupName = (prefix: string, node: string, startedMs: number): string =>
  `${prefix}${node}_${new Date(startedMs).toISOString().replace(/[-:]|\.\d+/g, '')}.backup`

/** Returns the node in a name from `backupName`. */
export const nodeOf = (name: string): string | undefined => name.split('_')[2]

const AFTER_PREFIX = /^([^_]+)_(\d{4})(\d\d)(\d\d)T(\d\d)(\d\d)(\d\d)Z\.backup(.*)$/
const PARTIAL_ENDING = new RegExp(`^\\.[0-9a-f]+\\${PARTIAL_SUFFIX}$`)

/**
 * Returns the backups of one cluster among the files of a destination, oldest first. Other files
 * are left out, such as a copy that an operator has compressed.
 */
export const backupsAmong = (prefix: string, names: readonly string[]): BackupFile[] =>
  names
    .flatMap((name) => parseName(prefix, name) ?? [])
    .sort((a, b) => a.startedMs - b.startedMs || (a.name < b.name ? -1 : 1))

function parseName(prefix: string, name: string): BackupFile | undefined {
  const match = name.startsWith(prefix) && AFTER_PREFIX.exec(name.slice(prefix.length))
  if (!match) return undefined
  const [, node = '', year, month, day, hour, minute, second, ending = ''] = match
  const startedMs = Date.parse(`${year}-${month}-${day}T${hour}:${minute}:${second}Z`)
  const state = stateOf(ending)
  return state && !Number.isNaN(startedMs) ? { name, node, startedMs, state } : undefined
}

function stateOf(ending: string): BackupFile['state'] | undefined {
  if (ending === '') return 'good'
  if (ending === INCOMPLETE_SUFFIX) return 'incomplete'
  return PARTIAL_ENDING.test(ending) ? 'partial' : undefined
}
