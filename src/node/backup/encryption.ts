/**
 * Encrypts backups in the age format (https://age-encryption.org/v1). A node holds only public
 * keys, so neither the node nor the storage can read an old backup. The format authenticates each
 * chunk and the end, and the `age` tool can decrypt it too.
 */

import { type Bytes, concatBytes } from '../../base/bytes.ts'
import { NodeError } from '../error.ts'

export type Write = (bytes: Bytes) => Promise<void>

const MAGIC = Buffer.from('age-encryption.org/')

/** Whether a file that begins with these bytes is encrypted. */
export const isEncrypted = (head: Bytes): boolean => MAGIC.equals(head.subarray(0, MAGIC.length))

/** Returns a new private key, and the public key for `backup.recipients`. */
export async function generateKeyPair(): Promise<{
  readonly identity: string
  readonly recipient: string
}> {
  const { generateX25519Identity, identityToRecipient } = await import('age-encryption')
  const identity = await generateX25519Identity()
  return { identity, recipient: await identityToRecipient(identity) }
}

/**
 * Passes what `fill` writes on to `write`, encrypted unless there are no recipients. Returns the
 * result of `fill`.
 */
export async function encrypting<T>(
  recipients: readonly string[],
  write: Write,
  fill: (write: Write) => Promise<T>,
): Promise<T> {
  if (recipients.length === 0) return fill(write)
  const encrypter = new (await import('age-encryption')).Encrypter()
  for (const recipient of recipients) {
    try {
      encrypter.addRecipient(recipient)
    } catch {
      throw new NodeError(
        `backup.recipients: ${recipient} is not a valid public key; copy it again`,
      )
    }
  }
  const plain = new TransformStream<Uint8Array, Uint8Array>()
  const writer = plain.writable.getWriter()
  const written = (await encrypter.encrypt(plain.readable)).pipeTo(new WritableStream({ write }))
  // A failure of `write` must also end a `writer.write` that is waiting for room.
  let failWrite = (_: unknown): void => {}
  let failure: unknown
  const ended = written.catch((error) => {
    failure = error
    failWrite(error)
  })
  const send = (step: () => Promise<void>) =>
    new Promise<void>((resolve, reject) => {
      failWrite = reject
      if (failure === undefined) step().then(resolve, reject)
      else reject(failure)
    })
  try {
    const result = await fill((bytes) => send(() => writer.write(bytes)))
    await send(() => writer.close())
    await written
    return result
  } catch (error) {
    writer.abort(error).catch(() => {})
    await ended
    throw error
  }
}

/**
 * Yields the plain bytes of a backup. `keyFile` is the text of a file of private keys, and must be
 * given exactly if the backup is encrypted. Throws `NodeError`.
 */
export async function* decrypted(
  name: string,
  source: AsyncGenerator<Bytes>,
  keyFile: string | undefined,
): AsyncGenerator<Bytes> {
  const head = await readAtLeast(source, MAGIC.length)
  async function* whole(): AsyncGenerator<Bytes> {
    yield head
    yield* source
  }
  try {
    if (isEncrypted(head) && keyFile === undefined)
      throw new NodeError(
        `${name} is encrypted; name the file with its private key with --identity`,
      )
    // An operator who passes a key expects encrypted backups, and must learn that this one is not.
    if (!isEncrypted(head) && keyFile !== undefined)
      throw new NodeError(
        `${name} is not encrypted, although you have passed --identity; check backup.recipients on every node, and omit --identity to read this file`,
      )
    yield* keyFile === undefined ? whole() : decrypt(name, whole(), keyFile)
  } finally {
    await source.return(undefined)
  }
}

async function readAtLeast(source: AsyncIterator<Bytes>, length: number): Promise<Bytes> {
  let head: Bytes = new Uint8Array(0)
  while (head.length < length) {
    const next = await source.next()
    if (next.done) break
    head = concatBytes(head, next.value)
  }
  return head
}

async function* decrypt(
  name: string,
  source: AsyncIterable<Bytes>,
  keyFile: string,
): AsyncGenerator<Bytes> {
  const decrypter = new (await import('age-encryption')).Decrypter()
  try {
    for (const identity of keyFile.match(/^AGE-SECRET-KEY-\S+/gm) ?? [''])
      decrypter.addIdentity(identity)
  } catch {
    // The library's message would quote the key.
    throw new NodeError('--identity must name a file from plasma backup keygen or age-keygen')
  }
  try {
    yield* await decrypter.decrypt(ReadableStream.from(source))
  } catch (error) {
    if (error instanceof NodeError) throw error
    throw new NodeError(
      `cannot decrypt ${name} (${(error as Error).message}); it is damaged, or was encrypted for another key`,
    )
  }
}
