import type { Bytes } from '../../../base/bytes.ts'
import { equalBytes } from '../../../base/bytes.ts'
import type { Mutation, NamespaceId } from '../region/types.ts'
import type { TxnMutation } from './types.ts'

/** The mutations of one command: all in one region, and limited in size. */
export interface Batch {
  readonly namespace: NamespaceId
  readonly mutations: readonly TxnMutation[]
  readonly keys: readonly Bytes[]
}

/** Key and value bytes. Well below the size limit of a log entry. */
export const MAX_BATCH_BYTES = 1024 * 1024
export const MAX_BATCH_KEYS = 2048

/** Every lock contains the primary key, so a longer primary key allows fewer keys per batch. */
export function batchesOf(
  parts: readonly (readonly TxnMutation[])[],
  primaryBytes: number,
): Batch[] {
  const maxKeys = Math.min(MAX_BATCH_KEYS, Math.floor(MAX_BATCH_BYTES / primaryBytes))
  return parts.flatMap((part) => splitIntoBatches(part, maxKeys).map(batchOf))
}

export const mutationsOf = ({ mutations }: Batch): readonly Mutation[] =>
  mutations.map(({ key, action, value }) => ({ key, action, value }))

export const batchContains = (batch: Batch, { namespace, key }: TxnMutation): boolean =>
  batch.namespace === namespace && batch.keys.some((other) => equalBytes(other, key))

/** Puts the primary first, so that it is in the first entry if the commit needs several. */
export const primaryFirst = ({ keys }: Batch, primary: Bytes): readonly Bytes[] => [
  primary,
  ...keys.filter((key) => !equalBytes(key, primary)),
]

export const mutationBytes = ({ key, value }: TxnMutation): number => key.length + value.length

function batchOf(mutations: readonly TxnMutation[]): Batch {
  const [first] = mutations as readonly [TxnMutation]
  return { namespace: first.namespace, mutations, keys: mutations.map(({ key }) => key) }
}

function splitIntoBatches(part: readonly TxnMutation[], maxKeys: number): TxnMutation[][] {
  const batches: TxnMutation[][] = []
  let bytes = 0
  for (const mutation of part) {
    const size = mutationBytes(mutation)
    const current = batches.at(-1)
    const fits =
      current !== undefined && current.length < maxKeys && bytes + size <= MAX_BATCH_BYTES
    if (fits) current.push(mutation)
    else batches.push([mutation])
    bytes = fits ? bytes + size : size
  }
  return batches
}
