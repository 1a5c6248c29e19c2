import type { Bytes } from '../../../base/bytes.ts'

/**
 * A key as a string with one code unit per byte. It sorts like the bytes, works as a `Map` key, and
 * takes a third of the memory of a byte array.
 */
export type KeyText = string

/** Bounds the arguments of one call, which are passed on the stack. */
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
