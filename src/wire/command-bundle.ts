/**
 * Commands that came in together and go through the log as one entry: what the log, the links and the disk do for
 * an entry is done once for all of them. Each is applied by itself, in order, at a revision of its own.
 *
 * Layout: 3 | for each command its length (4) and its bytes.
 */

import type { Bytes } from '../base/bytes.ts'
import type { Command, PutRequest } from '../core/kv/types.ts'
import { ByteReader } from './byte-reader.ts'
import { ByteWriter } from './byte-writer.ts'
import { decodeCommand, encodeCommand, putCommandBytes, writePutCommand } from './command.ts'
import {
  CompressedPuts,
  compressedPuts,
  isCompressedBundle,
  isCompressedPuts,
} from './compressed-puts.ts'
import { shortened } from './long-command.ts'

/** Stands in the place of a command's version. */
const BUNDLE = 3
const LENGTH_BYTES = 4

/** A command that is to travel, perhaps with others. A put stays as it is: it is written once, where it travels. */
export type Passenger = PutRequest | Bytes

export const passenger = (command: Command): Passenger =>
  command.op === 'put' ? command.request : encodeCommand(command)

export const passengerBytes = (command: Passenger): number =>
  command instanceof Uint8Array ? command.length : putCommandBytes(command)

/** Makes commands into the bytes that travel. It answers once: at once, or soon, and then others may overtake them. */
export type Packer = (commands: readonly Passenger[], done: (bytes: Bytes) => void) => void

export const packShort: Packer = (commands, done) => done(carried(commands))
export const packWhole: Packer = (commands, done) => done(together(commands))

/** Commands as they travel: one as it is, several as a bundle, and long ones compressed. */
export function carried(commands: readonly Passenger[]): Bytes {
  return compressedPuts(commands) ?? shortened(together(commands))
}

export function together(commands: readonly Passenger[]): Bytes {
  const [first] = commands
  if (first === undefined || commands.length > 1) return bundleOf(commands)
  return first instanceof Uint8Array ? first : encodeCommand({ op: 'put', request: first })
}

export function bundleOf(commands: readonly Passenger[]): Bytes {
  let length = 1
  for (const command of commands) length += LENGTH_BYTES + passengerBytes(command)
  const bundle = new Uint8Array(length)
  const writer = new ByteWriter(bundle)
  writer.byte(BUNDLE)
  for (const command of commands) {
    if (command instanceof Uint8Array) {
      writer.sized(command)
      continue
    }
    const bytes = putCommandBytes(command)
    writer.uint32(bytes)
    writePutCommand(bundle, writer.skip(bytes), command)
  }
  return writer.end()
}

export const isBundle = (bytes: Bytes): boolean => bytes[0] === BUNDLE || isCompressedBundle(bytes)

/** One command, or those of a bundle: views of `bytes`, as `decodeCommand` gives them. */
export function commandsOf(bytes: Bytes): readonly Command[] {
  if (isCompressedPuts(bytes)) {
    return new CompressedPuts(bytes).puts().map((request) => ({ op: 'put', request }))
  }
  if (!isBundle(bytes)) return [decodeCommand(bytes)]
  const reader = new ByteReader(bytes, 1)
  const commands: Command[] = []
  while (reader.left > 0) commands.push(decodeCommand(reader.sized()))
  return commands
}
