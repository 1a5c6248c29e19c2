/**
 * Passes a member's bucket on to a joining node, so that the backups outlive the node for which
 * they were first configured. A directory is not passed on, because another machine may not have
 * it. Only a voter gets the bucket, because its key can read and delete all backups.
 *
 * The files that `backup.s3` names travel as further settings, whose keys begin with `file:`. A
 * node of Plasma 0.5 ignores them, like all keys that it does not know.
 */

import { readFileSync } from 'node:fs'
import type { Setting } from '../../core/membership/identity.ts'
import { MAX_SETTING_LENGTH } from '../../net/join-messages.ts'
import type { NodeConfig } from '../config/format.ts'
import { S3_FILE_KEYS } from '../config/schema.ts'

/** The name that each file gets beside the joiner's config. */
const FILE_NAMES = { secretAccessKeyFile: 's3-secret', caFile: 's3-ca.crt' } as const

export interface SharedBackup {
  readonly settings: readonly Setting[]
  /** Tells the joiner's operator why the node will take no backups. */
  readonly warning?: string
}

/** Runs on the member. The values of the settings are JSON. */
export function sharedBackup({ node, backup }: NodeConfig, isVoter: boolean): SharedBackup {
  const { directory, s3, recipients, intervalSeconds, keep, expected } = backup
  // A node that gets another destination must encrypt and keep its backups like the others.
  const policy = (directory ?? s3) ? { recipients, intervalSeconds, keep } : {}
  const values: Record<string, unknown> = {}
  for (const [key, value] of Object.entries({ ...policy, ...(!expected && { expected }) }))
    values[`backup.${key}`] = value
  const withoutBucket = settingsOf(values)
  const notShared = (reason: string): SharedBackup => ({
    settings: withoutBucket.filter((setting) => !isTooLong(setting)),
    warning: `this node takes no backups, because ${reason}; copy the section backup of ${node} if it should`,
  })
  if (directory !== undefined) return notShared(`those of ${node} go to a directory`)
  if (s3 === undefined) return { settings: withoutBucket }
  if (!isVoter) return notShared('only a voter inherits the bucket and its key')
  for (const [key, value] of Object.entries(s3)) values[`backup.s3.${key}`] = value
  for (const key of S3_FILE_KEYS) {
    const file = s3[key]
    try {
      if (file !== undefined) values[`file:${key}`] = readFileSync(file, 'utf8')
    } catch {
      return notShared(`${node} cannot read ${file}`)
    }
  }
  const settings = settingsOf(values)
  const [tooLong] = settings.find(isTooLong) ?? []
  return tooLong
    ? notShared(`${tooLong.replace('file:', 'backup.s3.')} is too large`)
    : { settings }
}

const settingsOf = (values: object): Setting[] =>
  Object.entries(values)
    .filter(([, value]) => value !== undefined)
    .map(([key, value]) => [key, JSON.stringify(value)])

const isTooLong = ([, value]: Setting): boolean => value.length > MAX_SETTING_LENGTH

/**
 * Runs on the joiner. Returns the `key=value` pairs of its section `backup`. `addFile` saves a file
 * beside the config, and returns its path.
 */
export function inheritedBackup(
  settings: readonly Setting[],
  isWanted: (key: string) => boolean,
  addFile: (name: string, text: string) => string,
): string[] {
  const values = new Map(settings.filter(([key]) => key.startsWith('backup.') && isWanted(key)))
  for (const key of S3_FILE_KEYS) {
    const [, text] = settings.find(([each]) => each === `file:${key}`) ?? []
    if (text !== undefined && values.has(`backup.s3.${key}`))
      values.set(`backup.s3.${key}`, JSON.stringify(addFile(FILE_NAMES[key], JSON.parse(text))))
  }
  return [...values].map(([key, value]) => `${key}=${value}`)
}
