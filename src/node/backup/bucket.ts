/**
 * The operations on S3-compatible storage that backups need. Import this file on demand, because
 * the AWS SDK is large.
 */

import { createHash } from 'node:crypto'
import { readFileSync } from 'node:fs'
import { readFile } from 'node:fs/promises'
import type { IncomingMessage } from 'node:http'
import { paginateListObjectsV2, S3 } from '@aws-sdk/client-s3'
import type { Bytes } from '../../base/bytes.ts'
import type { S3Config } from '../config/schema.ts'
import { NodeError } from '../error.ts'

/**
 * What is not given here comes from the AWS SDK's usual sources, such as `AWS_ENDPOINT_URL` and
 * `AWS_ACCESS_KEY_ID`.
 */
export type S3Access = Omit<S3Config, 'url' | 'partBytes'>

/** A multipart upload. Its object does not exist until the upload is completed. */
export interface Upload {
  readonly url: string
  readonly id: string
}

const MAX_PARTS = 10_000
const CONNECT_TIMEOUT_MS = 10_000
const IDLE_TIMEOUT_MS = 60_000

function locate(url: string): { readonly Bucket: string; readonly Key: string } {
  const [bucket = '', ...path] = url.slice('s3://'.length).split('/')
  return { Bucket: bucket, Key: path.join('/') }
}

/**
 * The key counts as expired, so that the SDK asks again for each request, and a corrected file
 * needs no reload.
 */
async function readKey(accessKeyId: string, secretFile: string) {
  const secretAccessKey = (await readFile(secretFile, 'utf8')).trim()
  return { accessKeyId, secretAccessKey, expiration: new Date() }
}

function readAuthorities(caFile: string): string {
  try {
    return readFileSync(caFile, 'utf8')
  } catch (error) {
    const { code } = error as NodeJS.ErrnoException
    throw new NodeError(`backup.s3.caFile: cannot read ${caFile} (${code}); check the path`)
  }
}

/** Objects are named by URLs such as `s3://bucket/folder/name`. All methods throw `NodeError`. */
export class ObjectStore {
  readonly #client: S3

  constructor({ endpoint, region, accessKeyId, secretAccessKeyFile, caFile }: S3Access = {}) {
    const { AWS_REGION, AWS_ENDPOINT_URL, AWS_ENDPOINT_URL_S3 } = process.env
    this.#client = new S3({
      region: region ?? (AWS_REGION || 'us-east-1'),
      followRegionRedirects: true,
      ...(endpoint && { endpoint }),
      ...(accessKeyId &&
        secretAccessKeyFile && { credentials: () => readKey(accessKeyId, secretAccessKeyFile) }),
      // Most servers other than Amazon's have no host name for each bucket, and many lack its newer
      // checksums.
      forcePathStyle: Boolean(endpoint || AWS_ENDPOINT_URL || AWS_ENDPOINT_URL_S3),
      requestChecksumCalculation: 'WHEN_REQUIRED',
      responseChecksumValidation: 'WHEN_REQUIRED',
      requestHandler: {
        connectionTimeout: CONNECT_TIMEOUT_MS,
        socketTimeout: IDLE_TIMEOUT_MS,
        ...(caFile && { httpsAgent: { ca: readAuthorities(caFile) } }),
      },
    })
  }

  /** Returns the objects directly in a folder, whose URL ends with a slash. */
  list(folder: string): Promise<{ readonly name: string; readonly bytes: number }[]> {
    const { Bucket, Key: Prefix } = locate(folder)
    return explained(`cannot list ${folder}`, async () => {
      const objects = []
      for await (const { Contents = [] } of paginateListObjectsV2(
        { client: this.#client },
        { Bucket, Prefix, Delimiter: '/' },
      ))
        for (const { Key = '', Size = 0 } of Contents)
          objects.push({ name: Key.slice(Prefix.length), bytes: Size })
      return objects
    })
  }

  async *read(url: string): AsyncGenerator<Bytes> {
    try {
      const body = (await this.#client.getObject(locate(url))).Body as IncomingMessage
      body.socket?.setTimeout(IDLE_TIMEOUT_MS, () =>
        body.destroy(new Error('the server has stopped sending')),
      )
      yield* body
    } catch (error) {
      throw storageError(`cannot read ${url}`, error)
    }
  }

  async remove(url: string): Promise<void> {
    await explained(`cannot delete ${url}`, () => this.#client.deleteObject(locate(url)))
  }

  async beginUpload(url: string): Promise<Upload> {
    const { UploadId = '' } = await explained(`cannot write ${url}`, () =>
      this.#client.createMultipartUpload(locate(url)),
    )
    return { url, id: UploadId }
  }

  /**
   * Parts are numbered from 1. Returns the part's tag. The server rejects a part that was damaged
   * on the way.
   */
  async uploadPart(
    { url, id }: Upload,
    number: number,
    pieces: readonly Bytes[],
    md5: string,
  ): Promise<string> {
    const part = {
      ...locate(url),
      UploadId: id,
      PartNumber: number,
      Body: Buffer.concat(pieces),
      ContentMD5: md5,
    }
    return (await explained(`cannot write ${url}`, () => this.#client.uploadPart(part))).ETag ?? ''
  }

  async completeUpload({ url, id }: Upload, tags: readonly string[]): Promise<void> {
    const Parts = tags.map((ETag, index) => ({ ETag, PartNumber: index + 1 }))
    await explained(`cannot write ${url}`, () =>
      this.#client.completeMultipartUpload({
        ...locate(url),
        UploadId: id,
        MultipartUpload: { Parts },
      }),
    )
  }

  /** Deletes the parts of an upload. Returns false if they may still be there. Never rejects. */
  abortUpload({ url, id }: Upload): Promise<boolean> {
    return this.#client.abortMultipartUpload({ ...locate(url), UploadId: id }).then(
      () => true,
      (error: Error) => error.name === 'NoSuchUpload',
    )
  }
}

/**
 * Cuts what is written into parts of equal size, which some servers require, and uploads one part
 * at a time.
 */
export class PartWriter {
  readonly #store: ObjectStore
  readonly #upload: Upload
  readonly #partBytes: number
  readonly #tags: string[] = []
  #part = { pieces: [] as Bytes[], bytes: 0, hash: createHash('md5') }

  constructor(store: ObjectStore, upload: Upload, partBytes: number) {
    this.#store = store
    this.#upload = upload
    this.#partBytes = partBytes
  }

  async write(bytes: Bytes): Promise<void> {
    for (let rest = bytes; rest.length > 0; ) {
      if (this.#part.bytes === this.#partBytes) await this.#flush()
      const piece = rest.subarray(0, this.#partBytes - this.#part.bytes)
      rest = rest.subarray(piece.length)
      this.#part.pieces.push(Buffer.from(piece))
      this.#part.bytes += piece.length
      this.#part.hash.update(piece)
    }
  }

  /** Uploads the last part, and makes the object appear. */
  async complete(): Promise<void> {
    await this.#flush()
    await this.#store.completeUpload(this.#upload, this.#tags)
  }

  async #flush(): Promise<void> {
    if (this.#tags.length === MAX_PARTS)
      throw new NodeError(`the backup has more than ${MAX_PARTS} parts; raise backup.s3.partBytes`)
    const { pieces, hash } = this.#part
    this.#part = { pieces: [], bytes: 0, hash: createHash('md5') }
    this.#tags.push(
      await this.#store.uploadPart(
        this.#upload,
        this.#tags.length + 1,
        pieces,
        hash.digest('base64'),
      ),
    )
  }
}

const FIXES: Readonly<Record<string, string>> = {
  NoSuchBucket: 'create the bucket, or correct its name',
  NoSuchKey: 'plasma backup list shows the backups in a folder',
  AccessDenied: 'check the permissions of the access key',
  CredentialsProviderError:
    'set backup.s3.accessKeyId and secretAccessKeyFile in the config, or AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY',
}

/** Matches OpenSSL's codes for a certificate whose CA is unknown. */
const UNTRUSTED = /SELF_SIGNED|UNABLE_TO_(GET_ISSUER|VERIFY_LEAF)/

function storageError(what: string, error: unknown): NodeError {
  const { name, message, code } = error as NodeJS.ErrnoException
  const fix = UNTRUSTED.test(code ?? '')
    ? "if the server's certificate is from a private CA, set backup.s3.caFile"
    : (FIXES[name] ?? 'check the server, its endpoint and region, and the access key')
  return new NodeError(`${what} (${message || code || name}); ${fix}`)
}

const explained = <T>(what: string, request: () => Promise<T>): Promise<T> =>
  request().catch((error: unknown) => {
    throw storageError(what, error)
  })
