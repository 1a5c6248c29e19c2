/** A naive model of an import: the source's history, which the store must show revision by revision. */

import type { KeyValue } from '../../../src/core/chainfire/kv/types.ts'
import type { LeaseLifetime } from '../../engine/checkers/kv-observer.ts'
import { keyText } from '../../engine/checkers/timeline.ts'
import { format } from './linearizability.ts'

/** Upper bound on the drift of simulated clocks. */
const DRIFT_PPM = 1000

export class ImportModel {
  /** In order. Version 0 is a deletion. */
  readonly changes: KeyValue[] = []
  /** The TTL in seconds of each lease that the source has at the end. */
  readonly leases = new Map<bigint, number>()

  pairsAt(revision: number): KeyValue[] {
    const pairs = new Map<string, KeyValue>()
    for (const kv of this.changes.filter(({ modRevision }) => modRevision <= revision)) {
      if (kv.version === 0) pairs.delete(keyText(kv.key))
      else pairs.set(keyText(kv.key), kv)
    }
    return [...pairs].sort(([a], [b]) => (a < b ? -1 : 1)).map(([, kv]) => kv)
  }

  /** `acknowledged` is the highest revision that a step had returned before the read was invoked. */
  checkRead(kvs: readonly KeyValue[], revision: number, acknowledged: number): string | undefined {
    if (revision < acknowledged) return `a read returned revision ${revision} after ${acknowledged}`
    const [actual, expected] = [kvs, this.pairsAt(revision)].map((pairs) =>
      format(pairs.map((kv) => Object.entries(kv).sort())),
    )
    if (actual === expected) return undefined
    return `read ${actual} at revision ${revision}, expected ${expected}`
  }

  /** A lease of the source lasts for its full TTL from `endUs`, when the last step was first sent. */
  checkLeases(lifetimes: readonly LeaseLifetime[], endUs: number): string[] {
    return [...this.leases].flatMap(([id, ttl]) => {
      const lifetime = lifetimes.find((each) => each.id === id)
      if (lifetime === undefined) return `lease ${id} was not imported`
      const earlyUs = endUs + ttl * (1_000_000 - DRIFT_PPM) - (lifetime.endedUs ?? Infinity)
      return earlyUs > 0 ? `lease ${id} expired ${Math.ceil(earlyUs / 1000)}ms early` : []
    })
  }
}
