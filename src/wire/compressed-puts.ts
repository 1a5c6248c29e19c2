/**
 * Puts of long values: their values compressed together, the rest as it is. So whoever applies them knows all keys, and
 * expands values only for who reads them. Other long commands are compressed as a whole (`long-command.ts`).
 *
 * Layout: 5, or 6 for a bundle | length of all values (4) | length of the heads (4) | heads | values, compressed.
 * A head: flags (1) | lease (8), if it has one | length of the key, as varint | key | length of the value, as varint.
 */

import type { Bytes } from '../base/bytes.ts'
import {
  type CompressedValue,
  type CompressedValues,
  expanded,
} from '../core/kv/compressed-value.ts'
import { RollingHash } from '../core/kv/rolling-hash.ts'
import type { PutRequest } from '../core/kv/types.ts'
import { ByteReader } from './byte-reader.ts'
import { ByteWriter } from './byte-writer.ts'
import { compressed, decompressed, isWorthKeeping } from './compression.ts'
import { isBounded, LONG_COMMAND, LONGEST_COMMAND } from './long-command.ts'
import { checkFlags, flagsOf, IGNORE_LEASE, LEASED, PREV_KV } from './put-command.ts'
import { MalformedMessage } from './schema.ts'

/** Stand in the place of a command's version. */
const PUT = 5
const BUNDLE = 6
/** Shorter values, on average, take less room if they are compressed with their keys, unless these are little beside them. */
const WORTH_BYTES = 512
const WORTH_KEYS = 8
/** What a head takes at least, besides its key, and its version in a row. */
const AROUND_KEY_BYTES = 12
/** Of several values, for whoever reads one of them. */
const MOST_TOGETHER = 64 * 1024
/** So few may be longer: an entry and a row for each cost more than to expand the others. */
const FEW = 4
const HEAD_BYTES = 9
/** Of a put, besides its key. */
const MOST_HEAD_BYTES = 19

const joining = new Uint8Array(LONG_COMMAND)

/** Whether several values, of so many bytes in all, may be compressed as one. */
export const fitTogether = (values: number, bytes: number): boolean =>
  bytes <= (values <= FEW ? LONG_COMMAND : MOST_TOGETHER)

export const isCompressedPuts = (bytes: Bytes): boolean => bytes[0] === PUT || bytes[0] === BUNDLE
export const isCompressedBundle = (bytes: Bytes): boolean => bytes[0] === BUNDLE

/** Puts whose values may be compressed as one, and the bytes of all. */
export interface CompressiblePuts {
  readonly puts: readonly PutRequest[]
  readonly keyBytes: number
  readonly valueBytes: number
}

/** For commands that travel together. Undefined: they are not all puts, or it is not worth it. */
export function compressedPuts(commands: readonly (PutRequest | Bytes)[]): Bytes | undefined {
  const some = compressiblePuts(commands)
  const values = some && compressed(joined(some.puts))
  return values && withValues(some, values)
}

export function compressiblePuts(
  commands: readonly (PutRequest | Bytes)[],
): CompressiblePuts | undefined {
  const { length } = commands
  let keyBytes = 0
  let valueBytes = 0
  for (const command of commands) {
    // A put without a value of its own: versions around it would be kept apart, each with the bytes of all.
    if (command instanceof Uint8Array || command.ignoreValue) return undefined
    keyBytes += command.key.length
    valueBytes += command.value.length
  }
  const least = Math.min(length * WORTH_BYTES, WORTH_KEYS * (keyBytes + length * AROUND_KEY_BYTES))
  if (valueBytes < least || (length > 1 && !fitTogether(length, valueBytes))) return undefined
  return { puts: commands as readonly PutRequest[], keyBytes, valueBytes }
}

/** The command, around a zstd frame of all values. Undefined: they shrank too little, or too much. */
export function withValues(
  { puts, keyBytes, valueBytes }: CompressiblePuts,
  values: Bytes,
): Bytes | undefined {
  const short = values.length
  if (!isWorthKeeping(valueBytes, short) || !isBounded(valueBytes, short)) return undefined
  const { length } = puts
  const heads = new ByteWriter(new Uint8Array(keyBytes + length * MOST_HEAD_BYTES))
  for (const put of puts) writeHead(heads, put)
  const into = new ByteWriter(new Uint8Array(HEAD_BYTES + heads.at + values.length))
  into.byte(length === 1 ? PUT : BUNDLE)
  into.uint32(valueBytes)
  into.sized(heads.written)
  into.bytes(values)
  return into.end()
}

/** Good until the next call. */
function joined(puts: readonly PutRequest[]): Bytes {
  if (puts.length === 1) return (puts[0] as PutRequest).value
  const into = new ByteWriter(joining)
  for (const { value } of puts) into.bytes(value)
  return into.written
}

function writeHead(into: ByteWriter, put: PutRequest): void {
  into.byte(flagsOf(put))
  if (put.lease !== 0n) into.uint64(put.lease)
  into.varint(put.key.length)
  into.bytes(put.key)
  into.varint(put.value.length)
}

export class CompressedPuts implements CompressedValues {
  /** As the log has it. */
  readonly command: Bytes
  /** Of all values, expanded. */
  readonly valueBytes: number
  readonly #valuesAt: number
  #digest: number | undefined
  #values: Bytes | undefined

  /** Throws `MalformedMessage`. */
  constructor(command: Bytes) {
    const from = new ByteReader(command, 1)
    this.command = command
    this.valueBytes = from.uint32()
    if (this.valueBytes > LONGEST_COMMAND) {
      throw new MalformedMessage('put', `${LONGEST_COMMAND} bytes at most`)
    }
    this.#valuesAt = HEAD_BYTES + from.sized().length
  }

  get digest(): number {
    if (this.#digest === undefined) {
      const hash = new RollingHash()
      hash.bytes(this.command.subarray(this.#valuesAt))
      this.#digest = hash.value
    }
    return this.#digest
  }

  /** Keys are views of the command. Throws `MalformedMessage`. */
  puts(): readonly PutRequest[] {
    const from = new ByteReader(this.command.subarray(HEAD_BYTES, this.#valuesAt))
    const puts: PutRequest[] = []
    let at = 0
    while (from.left > 0) {
      const flags = from.byte()
      checkFlags(flags)
      const lease = flags & LEASED ? BigInt.asIntN(64, from.uint64()) : 0n
      const key = from.bytes(from.varint())
      const value = { among: this, at, length: from.varint() }
      puts.push(new CompressedPut(key, value, lease, flags))
      at += value.length
    }
    if (at !== this.valueBytes) throw new MalformedMessage('put', `${at} bytes of values`)
    const isBundle = isCompressedBundle(this.command)
    if (puts.length === 0 || (puts.length > 1 && !isBundle)) {
      throw new MalformedMessage('put', isBundle ? 'puts' : 'one put')
    }
    return puts
  }

  value(at: number, length: number): Bytes {
    this.#values ??= this.#expanded()
    if (at + length > this.#values.length)
      throw new MalformedMessage('', 'places within the values')
    return this.#values.subarray(at, at + length)
  }

  #expanded(): Bytes {
    const values = decompressed(this.command.subarray(this.#valuesAt), this.valueBytes)
    if (values?.length === this.valueBytes) return values
    throw new MalformedMessage('put', `${this.valueBytes} bytes, compressed`)
  }
}

class CompressedPut implements PutRequest {
  readonly key: Bytes
  readonly compressed: CompressedValue
  readonly lease: bigint
  readonly prevKv: boolean
  /** Such puts are not compressed. */
  readonly ignoreValue = false
  readonly ignoreLease: boolean

  constructor(key: Bytes, compressed: CompressedValue, lease: bigint, flags: number) {
    this.key = key
    this.compressed = compressed
    this.lease = lease
    this.prevKv = (flags & PREV_KV) !== 0
    this.ignoreLease = (flags & IGNORE_LEASE) !== 0
  }

  get value(): Bytes {
    return expanded(this.compressed)
  }
}
