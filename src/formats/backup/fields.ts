/** The metadata by which Plasma's client tells a node what a call is for. */

/**
 * On `Snapshot`, `quorum` makes a node without one refuse. Any value lets the `Authenticate` of that call
 * use the node's last known users.
 */
export const BACKUP_FIELD = 'plasma-backup'
export type BackupField = 'quorum' | 'any'
