import { createHash } from 'node:crypto'

/** Derives etcd's 64-bit member ID from the names. It is never 0, which means no member. */
export const memberId = (cluster: string, node: string): bigint =>
  idOf(`member\0${cluster}\0${node}`)

function idOf(text: string): bigint {
  const id = createHash('sha256').update(text).digest().readBigUInt64BE()
  return id === 0n ? 1n : id
}
