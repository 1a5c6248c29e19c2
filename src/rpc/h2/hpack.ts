/** HPACK header compression for HTTP/2. Numbers in comments are sections of RFC 7541. */

import { type Bytes, EMPTY } from '../../base/bytes.ts'
import type { HeaderFields } from '../transport.ts'
import { ConnectionError, ErrorCode } from './frames.ts'
import { collectFields, type Field, hasInvalidCharacters } from './request-fields.ts'

const STATIC_FIELDS: readonly Field[] = [
  [':authority', ''],
  [':method', 'GET'],
  [':method', 'POST'],
  [':path', '/'],
  [':path', '/index.html'],
  [':scheme', 'http'],
  [':scheme', 'https'],
  [':status', '200'],
  [':status', '204'],
  [':status', '206'],
  [':status', '304'],
  [':status', '400'],
  [':status', '404'],
  [':status', '500'],
  ['accept-charset', ''],
  ['accept-encoding', 'gzip, deflate'],
]
const STATIC_NAMES =
  'accept-language accept-ranges accept access-control-allow-origin age allow authorization ' +
  'cache-control content-disposition content-encoding content-language content-length ' +
  'content-location content-range content-type cookie date etag expect expires from host if-match ' +
  'if-modified-since if-none-match if-range if-unmodified-since last-modified link location ' +
  'max-forwards proxy-authenticate proxy-authorization range referer refresh retry-after server ' +
  'set-cookie strict-transport-security transfer-encoding user-agent vary via www-authenticate'

/** Appendix A. Element 0 is index 1. */
const STATIC_TABLE: readonly Field[] = [
  ...STATIC_FIELDS,
  ...STATIC_NAMES.split(' ').map((name): Field => [name, '']),
]

/**
 * The length in bits of each byte's Huffman code (appendix B). The code is canonical, so the
 * lengths define it.
 */
const HUFFMAN_LENGTHS = [
  13, 23, 28, 28, 28, 28, 28, 28, 28, 24, 30, 28, 28, 30, 28, 28, 28, 28, 28, 28, 28, 28, 30, 28,
  28, 28, 28, 28, 28, 28, 28, 28, 6, 10, 10, 12, 13, 6, 8, 11, 10, 10, 8, 11, 8, 6, 6, 6, 5, 5, 5,
  6, 6, 6, 6, 6, 6, 6, 7, 8, 15, 6, 12, 10, 13, 6, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7,
  7, 7, 7, 7, 7, 7, 8, 7, 8, 13, 19, 13, 14, 6, 15, 5, 6, 5, 6, 5, 6, 6, 6, 5, 7, 7, 6, 6, 6, 5, 6,
  7, 6, 5, 5, 6, 7, 7, 7, 7, 7, 15, 11, 14, 13, 28, 20, 22, 20, 20, 22, 22, 22, 23, 22, 23, 23, 23,
  23, 23, 24, 23, 24, 24, 22, 23, 24, 23, 23, 23, 23, 21, 22, 23, 22, 23, 23, 24, 22, 21, 20, 22,
  22, 23, 23, 21, 23, 22, 22, 24, 21, 22, 23, 23, 21, 21, 22, 21, 23, 22, 23, 23, 20, 22, 22, 22,
  23, 22, 22, 23, 26, 26, 20, 19, 22, 23, 22, 25, 26, 26, 26, 27, 27, 26, 24, 25, 19, 21, 26, 27,
  27, 26, 27, 24, 21, 21, 26, 26, 28, 27, 27, 27, 20, 24, 20, 21, 22, 21, 21, 23, 22, 22, 25, 25,
  24, 24, 26, 23, 26, 27, 26, 26, 27, 27, 27, 27, 27, 28, 27, 27, 27, 27, 27, 26,
] as const
const MAX_HUFFMAN_BITS = 30
/** Two children per node. The leaf for byte b is -1 - b, and 0 means no child. */
const HUFFMAN_TREE = buildHuffmanTree()

/** Returns Latin-1 text. */
function decodeHuffman(bytes: Bytes): string {
  let text = ''
  let node = 0
  /** Valid padding is at most seven bits, all ones. */
  let depth = 0
  let ones = true
  for (const byte of bytes) {
    for (let bit = 7; bit >= 0; bit--) {
      const branch = (byte >>> bit) & 1
      const next = HUFFMAN_TREE[node * 2 + branch] as number
      if (next === 0) throw invalidHuffman()
      depth++
      ones &&= branch === 1
      node = next
      if (next > 0) continue
      text += String.fromCharCode(-1 - next)
      node = 0
      depth = 0
      ones = true
    }
  }
  if (depth > 7 || !ones) throw invalidHuffman()
  return text
}

const invalidHuffman = (): ConnectionError =>
  new ConnectionError(ErrorCode.compression, 'malformed Huffman code')

function buildHuffmanTree(): Int16Array {
  const tree = new Int16Array(2 * 512)
  let nodes = 1
  let code = 0
  for (let length = 1; length <= MAX_HUFFMAN_BITS; length++) {
    code *= 2
    for (let byte = 0; byte < HUFFMAN_LENGTHS.length; byte++) {
      if (HUFFMAN_LENGTHS[byte] !== length) continue
      let node = 0
      for (let bit = length - 1; bit > 0; bit--) {
        const child = node * 2 + ((code >>> bit) & 1)
        if (tree[child] === 0) tree[child] = nodes++
        node = tree[child] as number
      }
      tree[node * 2 + (code & 1)] = -1 - byte
      code++
    }
  }
  return tree
}

/** The default size of the dynamic table, which the server never changes. */
const TABLE_BYTES = 4096
const ENTRY_OVERHEAD_BYTES = 32
/** The limit of a decoded block, measured like table entries. */
const MAX_FIELD_SECTION_BYTES = 64 * 1024
/** The number of cached blocks, and the size limit of each. */
const MAX_CACHED_BLOCKS = 32
const MAX_CACHED_BLOCK_BYTES = 512

interface DecodedBlock {
  readonly fields: HeaderFields | undefined
  readonly bytes: number
  readonly cacheable: boolean
}

/**
 * Decodes the field blocks of one connection. Throws `ConnectionError` for an undecodable block,
 * and returns undefined for fields that HTTP forbids.
 *
 * Clients repeat the same blocks, so results are cached until the dynamic table changes.
 */
export class HpackDecoder {
  /** The dynamic table, newest entry first. */
  readonly #table: Field[] = []
  readonly #cache = new Map<string, DecodedBlock>()
  #tableBytes = 0
  #tableLimit = TABLE_BYTES
  #block: Bytes = EMPTY
  #offset = 0
  /** The decoded size of the last block, measured like table entries. */
  blockBytes = 0

  read(block: Buffer): HeaderFields | undefined {
    const { fields, bytes } =
      block.length > MAX_CACHED_BLOCK_BYTES ? this.#decode(block) : this.#decodeCached(block)
    this.blockBytes = bytes
    return fields
  }

  #decodeCached(block: Buffer): DecodedBlock {
    const text = block.toString('latin1')
    const cached = this.#cache.get(text)
    if (cached !== undefined) return cached
    const decoded = this.#decode(block)
    if (!decoded.cacheable) return decoded
    if (this.#cache.size === MAX_CACHED_BLOCKS) this.#cache.clear()
    this.#cache.set(text, decoded)
    return decoded
  }

  #decode(block: Buffer): DecodedBlock {
    this.#block = block
    this.#offset = 0
    const decoded: Field[] = []
    let bytes = 0
    let cacheable = true
    while (this.#offset < block.length) {
      const first = block[this.#offset] as number
      if (first >= 0x80) decoded.push(this.#entry(this.#integer(7)))
      else if (first < 0x10) decoded.push(this.#literal(4))
      else {
        cacheable = false
        // Never-indexed fields are secrets (7.1.3), so they are not cached either.
        if (first < 0x20) decoded.push(this.#literal(4))
        else if (first >= 0x40) decoded.push(this.#insert(this.#literal(6)))
        else this.#resize(this.#integer(5), decoded.length)
      }
      const [name, value] = decoded.at(-1) ?? ['', '']
      bytes += name.length + value.length + ENTRY_OVERHEAD_BYTES
      if (bytes > MAX_FIELD_SECTION_BYTES)
        throw new ConnectionError(ErrorCode.enhanceYourCalm, 'field block too large')
    }
    // The block is a view, which would keep the socket's whole chunk.
    this.#block = EMPTY
    return { fields: collectFields(decoded), bytes, cacheable: cacheable && bytes <= TABLE_BYTES }
  }

  #literal(prefixBits: number): Field {
    const index = this.#integer(prefixBits)
    const name = index === 0 ? this.#string() : this.#entry(index)[0]
    const value = this.#string()
    return hasInvalidCharacters(name, value) ? [name, value, true] : [name, value]
  }

  /** Section 2.3.3. */
  #entry(index: number): Field {
    const entry = STATIC_TABLE[index - 1] ?? this.#table[index - 1 - STATIC_TABLE.length]
    if (index === 0 || entry === undefined) throw malformed(`invalid table index ${index}`)
    return entry
  }

  /** Sections 3.2 and 6.2.1. */
  #insert(field: Field): Field {
    this.#cache.clear()
    this.#table.unshift(field)
    this.#tableBytes += sizeOf(field)
    this.#evict()
    return field
  }

  /** Sections 4.2 and 6.3. */
  #resize(limit: number, precedingFields: number): void {
    if (limit > TABLE_BYTES || precedingFields > 0)
      throw malformed('invalid dynamic table size update')
    this.#cache.clear()
    this.#tableLimit = limit
    this.#evict()
  }

  /** Sections 4.3 and 4.4. */
  #evict(): void {
    while (this.#tableBytes > this.#tableLimit) {
      this.#tableBytes -= sizeOf(this.#table.pop() as Field)
    }
  }

  /** Section 5.1. */
  #integer(prefixBits: number): number {
    const mask = 2 ** prefixBits - 1
    let value = this.#byte() & mask
    if (value < mask) return value
    for (let scale = 1; scale <= 2 ** 21; scale *= 128) {
      const byte = this.#byte()
      value += (byte & 0x7f) * scale
      if (byte < 0x80) return value
    }
    throw malformed('integer too large')
  }

  /** Section 5.2. */
  #string(): string {
    const huffman = (this.#block[this.#offset] ?? 0) >= 0x80
    const length = this.#integer(7)
    const from = this.#offset
    this.#offset += length
    if (this.#offset > this.#block.length) throw malformed('truncated string')
    const bytes = this.#block.subarray(from, this.#offset) as Buffer
    return huffman ? decodeHuffman(bytes) : bytes.toString('latin1')
  }

  #byte(): number {
    const byte = this.#block[this.#offset++]
    if (byte === undefined) throw malformed('truncated block')
    return byte
  }
}

const sizeOf = ([name, value]: Field): number => name.length + value.length + ENTRY_OVERHEAD_BYTES

const malformed = (problem: string): ConnectionError =>
  new ConnectionError(ErrorCode.compression, `malformed header block: ${problem}`)

const STATUS_200 = 0x88
const encodedBlocks = new WeakMap<HeaderFields, Buffer>()

/**
 * Encodes fields without the dynamic table, so the result can be cached per object and shared by
 * all connections. `fields` must not be modified afterwards.
 */
export function encodeHeaders(fields: HeaderFields): Buffer {
  let block = encodedBlocks.get(fields)
  if (block === undefined) {
    block = Buffer.from(Object.entries(fields).flatMap(encodeField))
    encodedBlocks.set(fields, block)
  }
  return block
}

function encodeField([name, value]: [string, string]): number[] {
  if (name === ':status' && value === '200') return [STATUS_200]
  return [0, ...encodeString(name), ...encodeString(value)]
}

/** Latin-1, as in decoding. */
function encodeString(text: string): number[] {
  return [...encodeInteger(text.length), ...Buffer.from(text, 'latin1')]
}

/** With a 7-bit prefix (5.1). */
function encodeInteger(value: number): number[] {
  if (value < 127) return [value]
  const bytes = [127]
  let rest = value - 127
  for (; rest >= 128; rest = Math.floor(rest / 128)) bytes.push((rest % 128) + 128)
  return [...bytes, rest]
}
