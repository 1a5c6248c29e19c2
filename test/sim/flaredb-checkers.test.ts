/**
 * Tests FlareDB's checkers on histories that seeds rarely or never produce. For example, only the
 * witness of a run on real nodes has gaps.
 */

import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { checkFlareHistory } from '../../sim/flaredb/checkers/check.ts'
import type { WitnessedVersion } from '../../sim/flaredb/checkers/ledger.ts'
import type { ReadCall, Reset, WriteCall } from '../../sim/flaredb/workload/history.ts'

const CONDITIONS = {
  keepVersionsMs: 600_000,
  disturbedFromUs: 0,
  clockErrorMs: 0,
  keepsEventualWrites: true,
}

/** A transaction over two namespaces, whose client has not learned whether it committed. */
const UNDETERMINED_COMMIT: WriteCall = {
  ...{ type: 'write', method: 'transact', mode: 'strong', client: 'c1', node: 'n1' },
  ...{ invokeUs: 10, returnUs: 20, startTs: 100n },
  mutations: [
    { namespace: 'main', key: 'a', action: 'delete' },
    { namespace: 'other', key: 'b', action: 'put', value: 'unique' },
  ],
  outcome: { reason: 'undetermined', text: '' },
}

const ITS_DELETE: WitnessedVersion = {
  ...{ namespace: 'main', key: 'a', mode: 'strong' },
  ...{ version: 110n, value: undefined, expiresMs: 0 },
}

/**
 * Returns the invariants that are violated if the witness has seen the transaction's delete, but
 * not its put.
 */
function violatedWith(resets: Reset[]): string[] {
  const witness = { versions: [ITS_DELETE], seesEventual: false }
  const violations = checkFlareHistory(
    { calls: [UNDETERMINED_COMMIT], resets },
    witness,
    CONDITIONS,
  )
  return violations.map(({ invariant }) => invariant)
}

describe('an undetermined transaction of which the witness has seen only a delete', () => {
  it('is reported if the witness would have seen its put too', () => {
    assert.deepEqual(violatedWith([]), ['flare.once'])
  })

  it('is accepted if its put lies in a gap of the witness', () => {
    const gap = { namespace: 'other', unknownSince: 105n, at: 200n, rows: [], sinceUs: 30 }
    assert.deepEqual(violatedWith([{ cause: 'gap', ...gap }]), [])
  })
})

/**
 * Returns the invariants that are violated if a snapshot at 200, read from 10 to 20 µs, finds no
 * key, although an eventual write of that key has the version 190.
 */
function violatedByMissing(durableUs: number): string[] {
  const read: ReadCall = {
    ...{ type: 'read', method: 'transact', mode: 'strong', client: 'c1', node: 'n1' },
    ...{ invokeUs: 10, returnUs: 20, namespace: 'main', keys: ['a'], at: 200n },
    outcome: { rows: [] },
  }
  const write: WriteCall = {
    ...{ type: 'write', method: 'put', mode: 'eventual', client: 'c2', node: 'n2' },
    ...{ invokeUs: durableUs - 1, returnUs: durableUs + 1 },
    mutations: [{ namespace: 'main', key: 'a', action: 'put', value: 'unique' }],
    outcome: { parts: [{ ops: [0], version: 190n }] },
  }
  const version: WitnessedVersion = {
    ...{ namespace: 'main', key: 'a', mode: 'eventual' },
    ...{ version: 190n, value: 'unique', expiresMs: 0, durableUs },
  }
  const witness = { versions: [version], seesEventual: true }
  const violations = checkFlareHistory({ calls: [read, write], resets: [] }, witness, CONDITIONS)
  // This history leaves out the change of mode, which other checkers miss.
  return violations.map(({ invariant }) => invariant).filter((each) => each !== 'flare.error')
}

describe('a snapshot that lacks an eventual write with a lower version', () => {
  it('is reported if the write came first, because the namespace was no longer strong', () => {
    assert.deepEqual(violatedByMissing(5), ['flare.snapshot'])
  })

  it('is accepted if the write came later, from a replica whose clock is behind', () => {
    assert.deepEqual(violatedByMissing(30), [])
  })
})
