import { assert } from './assert.ts'
import type { Bytes } from './bytes.ts'

/** Avoids allocating a DataView for each 64-bit value. */
const scratch = new Uint8Array(8)
const view = new DataView(scratch.buffer)

export function putBigUint64(target: Bytes, offset: number, value: bigint): void {
  assert(offset >= 0 && offset + 8 <= target.length, 'the target has space for eight bytes')
  view.setBigUint64(0, value)
  for (let i = 0; i < 8; i++) target[offset + i] = scratch[i] as number
}

/** Writes the bitwise complement, so that larger numbers sort first. */
export function putInverted(target: Bytes, offset: number, value: bigint): void {
  assert(offset >= 0 && offset + 8 <= target.length, 'the target has space for eight bytes')
  view.setBigUint64(0, value)
  for (let i = 0; i < 8; i++) target[offset + i] = (scratch[i] as number) ^ 0xff
}

export function getBigUint64(source: Bytes, offset: number): bigint {
  assert(offset >= 0 && offset + 8 <= source.length, 'the source has eight bytes left')
  for (let i = 0; i < 8; i++) scratch[i] = source[offset + i] as number
  return view.getBigUint64(0)
}

export function getInverted(source: Bytes, offset: number): bigint {
  assert(offset >= 0 && offset + 8 <= source.length, 'the source has eight bytes left')
  for (let i = 0; i < 8; i++) scratch[i] = (source[offset + i] as number) ^ 0xff
  return view.getBigUint64(0)
}
