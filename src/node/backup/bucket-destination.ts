/**
 * Keeps scheduled backups in S3-compatible storage. A backup streams into a multipart upload,
 * without a copy on the node's disk. The upload is completed only once the backup has been
 * verified, so an interrupted one never shows as an object.
 */

import { readFile, rm, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import type { Bytes } from '../../base/bytes.ts'
import type { S3Config } from '../config/schema.ts'
import { ObjectStore, PartWriter, type Upload } from './bucket.ts'
import type { BackupDestination } from './destination.ts'
import { encrypting } from './encryption.ts'
import { type BackupSummary, copyBackup, INCOMPLETE_SUFFIX, isIncomplete } from './file.ts'

export class BucketDestination implements BackupDestination {
  readonly #config: S3Config
  readonly #recipients: readonly string[]
  #openStore: ObjectStore | undefined
  /**
   * This file names the upload in progress. The storage keeps, and charges for, the parts of an
   * upload until it is aborted.
   */
  readonly #uploadFile: string

  /** `data` is the node's data directory. */
  constructor(config: S3Config, recipients: readonly string[], data: string) {
    this.#config = config
    this.#recipients = recipients
    this.#uploadFile = join(data, 'backup-upload.json')
  }

  /** Opening reads `caFile`. If that fails, the backup fails, and the next one tries again. */
  get #store(): ObjectStore {
    this.#openStore ??= new ObjectStore(this.#config)
    return this.#openStore
  }

  locate(name: string): string {
    return `${this.#config.url.replace(/\/+$/, '')}/${name}`
  }

  async list(): Promise<string[]> {
    return (await this.#store.list(this.locate(''))).map(({ name }) => name)
  }

  read(name: string): AsyncIterable<Bytes> {
    return this.#store.read(this.locate(name))
  }

  remove(name: string): Promise<void> {
    return this.#store.remove(this.locate(name))
  }

  async prepare(): Promise<boolean> {
    const upload = await readFile(this.#uploadFile, 'utf8')
      .then(JSON.parse)
      .catch(() => undefined)
    if (!upload) return false
    await this.#abort(upload)
    return !upload.isReported
  }

  async save(
    name: string,
    take: () => AsyncIterable<Bytes>,
    onStored: (bytes: Bytes) => void,
  ): Promise<BackupSummary> {
    const summary = await this.#upload(name, take(), (each) => !isIncomplete(each), onStored)
    // Defects show only at the end of a backup, and an object cannot be renamed, so such a backup
    // is taken again.
    if (isIncomplete(summary)) await this.#upload(name + INCOMPLETE_SUFFIX, take(), () => true)
    return summary
  }

  async #upload(
    name: string,
    source: AsyncIterable<Bytes>,
    isWanted: (summary: BackupSummary) => boolean,
    onStored?: (bytes: Bytes) => void,
  ): Promise<BackupSummary> {
    const upload = await this.#store.beginUpload(this.locate(name))
    // A full disk must not prevent the backup.
    await writeFile(this.#uploadFile, JSON.stringify(upload)).catch(() => {})
    const parts = new PartWriter(this.#store, upload, this.#config.partBytes)
    let isComplete = false
    try {
      const summary = await encrypting(
        this.#recipients,
        (bytes) => {
          onStored?.(bytes)
          return parts.write(bytes)
        },
        (write) => copyBackup(source, write),
      )
      if (!isWanted(summary)) return summary
      await parts.complete()
      isComplete = true
      return summary
    } finally {
      await (isComplete ? rm(this.#uploadFile, { force: true }) : this.#abort(upload))
    }
  }

  /**
   * If the storage cannot be reached, the file stays, so that the abort is tried again until
   * another upload has begun.
   */
  async #abort(upload: Upload): Promise<void> {
    if (await this.#store.abortUpload(upload)) await rm(this.#uploadFile, { force: true })
    else
      await writeFile(this.#uploadFile, JSON.stringify({ ...upload, isReported: true })).catch(
        () => {},
      )
  }
}
