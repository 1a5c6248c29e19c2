/** Reads and writes backup files. Both directions verify every byte. */

import { randomBytes } from 'node:crypto'
import { createReadStream, lstatSync, rmSync } from 'node:fs'
import { link, open, rename, rm } from 'node:fs/promises'
import { dirname } from 'node:path'
import { buffer } from 'node:stream/consumers'
import { type Bytes, equalBytes } from '../../base/bytes.ts'
import { MAGIC } from '../../formats/backup/frames.ts'
import { type BackupSummary, InvalidBackup, readBackup } from '../../formats/backup/reader.ts'
import { NodeError } from '../error.ts'
import type { S3Access } from './bucket.ts'
import { decrypted, encrypting, isEncrypted } from './encryption.ts'

export type { BackupSummary }

/** What a schedule needs to know of a new backup. */
export interface SavedBackup extends Pick<BackupSummary, 'bytes'> {
  readonly manifest: Pick<BackupSummary['manifest'], 'defects'>
}

/** Ends the name of a file that is still being written. */
export const PARTIAL_SUFFIX = '.part'

/** Ends the name of a backup with defects, where it must not be taken for a good one. */
export const INCOMPLETE_SUFFIX = '.incomplete'

export const isIncomplete = ({ manifest }: SavedBackup): boolean => manifest.defects.length > 0

const READ_BYTES = 1024 * 1024
/** One large sync at the end would delay the syncs of a node on the same disk. */
const SYNC_BYTES = 32 * 1024 * 1024

export const isObjectUrl = (path: string): boolean => path.startsWith('s3://')

/** Whether a file begins as a backup does. Any file in the age format may be an encrypted one. */
export async function looksLikeBackup(path: string): Promise<boolean> {
  const head = await buffer(createReadStream(path, { end: 63 }))
  return equalBytes(head.subarray(0, MAGIC.length), MAGIC) || isEncrypted(head)
}

/** What is needed to read a backup that is in S3-compatible storage, or encrypted. */
export interface BackupAccess {
  readonly s3?: S3Access | undefined
  /** The text of a file with private keys. */
  readonly keyFile?: string | undefined
}

async function openSource(path: string, s3: S3Access | undefined): Promise<AsyncIterable<Bytes>> {
  if (path === '-') return process.stdin
  if (!isObjectUrl(path)) return createReadStream(path, { highWaterMark: READ_BYTES })
  const { ObjectStore } = await import('./bucket.ts')
  return new ObjectStore(s3).read(path)
}

/**
 * Like `readBackup`, for a file, an `s3://` URL, or the standard input if `path` is `-`. Throws
 * `NodeError`.
 */
export async function readBackupFile(
  path: string,
  onRecord?: Parameters<typeof readBackup>[1],
  onRead?: (bytes: number) => void,
  { s3, keyFile }: BackupAccess = {},
): Promise<BackupSummary> {
  const name = path === '-' ? 'the standard input' : path
  async function* chunks(): AsyncGenerator<Bytes> {
    try {
      for await (const chunk of await openSource(path, s3)) {
        onRead?.(chunk.length)
        yield chunk
      }
    } catch (error) {
      throw fileError(`cannot read ${name}`, error)
    }
  }
  try {
    return await readBackup(decrypted(name, chunks(), keyFile), onRecord)
  } catch (error) {
    throw error instanceof InvalidBackup ? new NodeError(`${name} ${error.message}`) : error
  }
}

/**
 * Passes a node's backup to `write` while verifying it. Throws `NodeError` if it is invalid, and
 * the errors of `source` and `write`.
 */
export async function copyBackup(
  source: AsyncIterable<Bytes>,
  write: (bytes: Bytes) => Promise<void>,
): Promise<BackupSummary> {
  async function* written(): AsyncGenerator<Bytes> {
    for await (const bytes of source) {
      await write(bytes)
      yield bytes
    }
  }
  try {
    return await readBackup(written())
  } catch (error) {
    if (!(error instanceof InvalidBackup)) throw error
    throw new NodeError(`the data that the server sent ${error.message}`)
  }
}

/**
 * Saves a backup with mode 0600. `path` appears only once the backup is whole, verified and
 * durable; until then an existing file is kept. A backup with defects goes to `incompletePath`
 * instead. Throws `NodeError`, and the errors of `source`.
 */
export async function saveBackupFile(
  path: string,
  source: AsyncIterable<Bytes>,
  {
    overwrite,
    incompletePath = path,
    recipients = [],
    onStored,
  }: {
    readonly overwrite: boolean
    readonly incompletePath?: string
    readonly recipients?: readonly string[]
    /** Is called with the bytes of the file, in order. */
    onStored?(bytes: Bytes): void
  },
): Promise<BackupSummary> {
  let summary!: BackupSummary
  await saveFile(path, overwrite, async (write) => {
    const store = (bytes: Bytes) => {
      onStored?.(bytes)
      return write(bytes)
    }
    summary = await encrypting(recipients, store, (writePlain) => copyBackup(source, writePlain))
    return isIncomplete(summary) ? incompletePath : path
  })
  return summary
}

/**
 * Saves what `fill` writes, with mode 0600. The file gets the name that `fill` returns once it is
 * durable. Throws `NodeError`, and the errors of `fill`.
 */
export async function saveFile(
  path: string,
  overwrite: boolean,
  fill: (write: (bytes: Bytes) => Promise<void>) => Promise<string>,
): Promise<void> {
  const writing = async <T>(run: () => Promise<T> | T): Promise<T> => {
    try {
      return await run()
    } catch (error) {
      throw fileError(`cannot write ${path}`, error)
    }
  }
  await writing(() => checkTarget(path, overwrite))
  const partial = `${path}.${randomBytes(4).toString('hex')}${PARTIAL_SUFFIX}`
  const file = await writing(() => open(partial, 'wx', 0o600))
  const removeOnExit = (): void => rmSync(partial, { force: true })
  process.once('exit', removeOnExit)
  try {
    let unsynced = 0
    const name = await fill((bytes) =>
      writing(async () => {
        await file.appendFile(bytes)
        unsynced += bytes.length
        if (unsynced < SYNC_BYTES) return
        unsynced = 0
        await file.datasync()
      }),
    )
    await writing(async () => {
      await file.sync()
      await publish(partial, name, overwrite)
    })
  } finally {
    process.off('exit', removeOnExit)
    // Their failure must not replace the result or the first error.
    await file.close().catch(() => {})
    await rm(partial, { force: true }).catch(() => {})
  }
}

function checkTarget(path: string, overwrite: boolean): void {
  const existing = lstatSync(path, { throwIfNoEntry: false })
  if (existing === undefined) return
  if (existing.isDirectory()) throw new NodeError(`${path} is a directory; give the name of a file`)
  if (!existing.isFile()) {
    throw new NodeError(`${path} is not a regular file; to write to it, use - and a redirection`)
  }
  if (!overwrite) throw new NodeError(`${path} exists; choose another name, or pass --force`)
}

async function publish(partial: string, path: string, overwrite: boolean): Promise<void> {
  const replace = async (): Promise<void> => {
    checkTarget(path, overwrite)
    await rename(partial, path)
  }
  // Unlike `rename`, `link` fails if the file has appeared meanwhile. Some file systems lack it.
  await (overwrite ? replace() : link(partial, path).then(() => rm(partial), replace))
  const directory = await open(dirname(path))
  await directory.sync().finally(() => directory.close())
}

const CAUSES: Readonly<Record<string, string>> = {
  ENOSPC: 'the disk is full; free some space, or use another disk',
  EDQUOT: 'the disk quota is exceeded; free some space, or use another disk',
  EFBIG: 'the file is too large for the file system or for "ulimit -f"',
  ENOENT: 'no such file or directory',
  EACCES: 'permission denied',
  EROFS: 'the file system is read-only',
  EISDIR: 'it is a directory',
  EPIPE: 'the reader has closed the pipe',
}

/** Explains the error of a system call. Other errors are returned as they are. */
export function fileError(what: string, error: unknown): unknown {
  const { code, syscall } = error as NodeJS.ErrnoException
  if (code === undefined || syscall === undefined) return error
  return new NodeError(`${what}: ${CAUSES[code] ?? `${syscall} failed`} (${code})`)
}
