/**
 * Long commands, and long bundles of them, are compressed where they are made: the log, the links and every member's
 * disk then carry the same short bytes, which look random to whoever would compress them again.
 *
 * Layout: 4 | the command or bundle, compressed. Others stay as they are.
 */

import { type Bytes, ownBytes } from '../base/bytes.ts'
import { compressed, decompressed } from './compression.ts'
import { FRAME_MAX } from './frame.ts'
import { MalformedMessage } from './schema.ts'

/** Stands in the place of a command's version. */
const SHORTENED = 4
/** An entry travels in one frame, with something around it. */
export const LONGEST_COMMAND: number = FRAME_MAX - 64 * 1024
/**
 * Members apply a log in slices of so many bytes as it has, hence no more than this may be behind few of them: what is
 * long shrinks to a 64th at most.
 */
export const LONG_COMMAND: number = 288 * 1024
const MOST = 64

/** What was compressed on this thread, by its short form: who leads here need not expand it again. */
const wholes = new WeakMap<Bytes, Bytes>()

/** `copy` holds the same short form. */
export function shortenedAlike(copy: Bytes, short: Bytes): void {
  const whole = wholes.get(short)
  if (whole !== undefined) wholes.set(copy, whole)
}

export function shortened(command: Bytes): Bytes {
  const short = compressed(command)
  if (short === undefined) return command
  if (!isBounded(command.length, short.length)) return command
  const whole = new Uint8Array(1 + short.length)
  whole[0] = SHORTENED
  whole.set(short, 1)
  // Not a buffer that others share: values of it may be kept for long.
  wholes.set(whole, ownBytes(command))
  return whole
}

/** Whether a command that was shortened so much may go through the log. */
export const isBounded = (length: number, short: number): boolean =>
  length <= LONG_COMMAND || length <= short * MOST

const isShortened = (bytes: Bytes, at = 0): boolean => bytes[at] === SHORTENED

/** The command or bundle as it was made; a view if nobody shortened it. Throws `MalformedMessage`. */
export function inFull(bytes: Bytes, at = 0): Bytes {
  const known = wholes.get(bytes)
  // Once applied it is not asked for again, and the log's tail must not keep it.
  if (known !== undefined && wholes.delete(bytes)) return known
  const command = bytes.subarray(at)
  if (!isShortened(command)) return command
  const whole = decompressed(command.subarray(1), LONGEST_COMMAND)
  if (whole === undefined) throw new MalformedMessage('command', 'what was compressed')
  // Values of it may be kept for long.
  return ownBytes(whole)
}
