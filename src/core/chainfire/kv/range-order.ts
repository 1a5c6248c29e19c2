import { compareBytes } from '../../../base/bytes.ts'
import type { Metadata } from './metadata.ts'
import type { KeyValue, RangeRequest, SortTarget } from './types.ts'

export type RangeOrder =
  /** Ascending by key, which needs no sorting. */
  | 'index'
  /** Sorted by fields in the index. */
  | 'metadata'
  /** Sorted after all values have been fetched. */
  | 'value'

/** As in etcd, sort order `none` means ascending, and the limit applies after sorting. */
export function orderOf(request: RangeRequest): RangeOrder {
  if (request.sortTarget === 'value') return 'value'
  if (request.sortTarget === 'key' && request.sortOrder !== 'descend') return 'index'
  return 'metadata'
}

export function sortMetadata(found: Metadata[], request: RangeRequest): void {
  const sign = request.sortOrder === 'descend' ? -1 : 1
  const rank = metadataRank(request.sortTarget)
  found.sort((a, b) => sign * rank(a, b))
}

export function sortByValue(kvs: KeyValue[], request: RangeRequest): void {
  const sign = request.sortOrder === 'descend' ? -1 : 1
  kvs.sort((a, b) => sign * compareBytes(a.value, b.value))
}

function metadataRank(target: SortTarget): (a: Metadata, b: Metadata) => number {
  switch (target) {
    case 'version':
      return (a, b) => a.version - b.version
    case 'create':
      return (a, b) => a.create - b.create
    case 'mod':
      return (a, b) => a.main - b.main
    default:
      return (a, b) => (a.key < b.key ? -1 : a.key > b.key ? 1 : 0)
  }
}
