/**
 * Keys as the index holds them: strings of one code unit per byte. They compare as their bytes do, hash
 * well, and take a third of the memory of a byte array.
 */

import type { Bytes } from '../../../base/bytes.ts'

export type KeyText = string

/** Arguments one call may carry without trouble for the stack. */
const CHUNK = 4096

export function keyText(bytes: Bytes): KeyText {
  if (bytes.length <= CHUNK) return textOf(bytes)
  let text = ''
  for (let at = 0; at < bytes.length; at += CHUNK) text += textOf(bytes.subarray(at, at + CHUNK))
  return text
}

export function keyBytes(text: KeyText): Bytes {
  const bytes = new Uint8Array(text.length)
  for (let i = 0; i < text.length; i++) bytes[i] = text.charCodeAt(i)
  return bytes
}

function textOf(bytes: Bytes): KeyText {
  return String.fromCharCode.apply(null, bytes as unknown as number[])
}
