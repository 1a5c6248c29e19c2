/**
 * A key-value pair that is read from disk for one response, and dropped when that is encoded.
 *
 * It is a class because of how V8 treats object literals. If nearly all objects of one literal are alive at a garbage collection,
 * V8 allocates that literal's later objects in the old generation ("allocation-site pretenuring", Clifford et al., "Memento
 * Mori", ISMM 2015). That happens as soon as a collection falls into the first page of a large range. Every later pair would then
 * keep its row in memory until the whole heap is collected. V8 does not do this to the instances of a class.
 */

import type { Bytes } from '../../base/bytes.ts'
import type { KeyValue } from '../../core/chainfire/kv/types.ts'

export class TransientPair implements KeyValue {
  readonly key: Bytes
  readonly value: Bytes
  readonly createRevision: number
  readonly modRevision: number
  readonly version: number
  readonly lease: bigint

  constructor(
    key: Bytes,
    value: Bytes,
    createRevision: number,
    modRevision: number,
    version: number,
    lease: bigint,
  ) {
    this.key = key
    this.value = value
    this.createRevision = createRevision
    this.modRevision = modRevision
    this.version = version
    this.lease = lease
  }
}
