/**
 * Encodes the request headers of one connection with HPACK (RFC 7541). Like an ordinary client, it
 * sends each field once and then refers to it by index. The few fields never fill the table.
 */

/** `:method: POST` and `:scheme: http`, from the static table. */
const POST_HTTP = [0x83, 0x86]
const INDEXED = 0x80
const LITERAL_WITH_INDEXING = 0x40
const FIRST_DYNAMIC_INDEX = 62

type Field = readonly [name: string, value: string]

export class HeaderEncoder {
  readonly #commonFields: readonly Field[]
  /** The values in the dynamic table, newest first. No two fields have the same value. */
  readonly #table: string[] = []
  /** Header blocks by path. A new entry in the table shifts their indexes. */
  readonly #blocks = new Map<string, Buffer>()

  constructor(authority: string, token: string | undefined) {
    this.#commonFields = [
      [':authority', authority],
      ['content-type', 'application/grpc'],
      ['te', 'trailers'],
      ...(token === undefined ? [] : [['token', token] as const]),
    ]
  }

  encode(path: string): Buffer {
    const cached = this.#blocks.get(path)
    if (cached !== undefined) return cached
    const entries = this.#table.length
    const fields: Field[] = [[':path', path], ...this.#commonFields]
    const block = Buffer.from([...POST_HTTP, ...fields.flatMap((field) => this.#field(field))])
    if (this.#table.length === entries) this.#blocks.set(path, block)
    else this.#blocks.clear()
    return block
  }

  #field([name, value]: Field): number[] {
    const index = this.#table.indexOf(value)
    if (index >= 0) return [INDEXED | (FIRST_DYNAMIC_INDEX + index)]
    this.#table.unshift(value)
    return [LITERAL_WITH_INDEXING, ...literal(name), ...literal(value)]
  }
}

/** A string without Huffman coding (sections 5.1 and 5.2). */
function literal(text: string): number[] {
  const length = text.length < 0x7f ? [text.length] : [0x7f, ...varint(text.length - 0x7f)]
  return [...length, ...Buffer.from(text)]
}

/** Base 128, least significant group first, as in both HPACK and protobuf. */
export function varint(value: number): number[] {
  return value < 0x80 ? [value] : [(value & 0x7f) | 0x80, ...varint(value >>> 7)]
}
