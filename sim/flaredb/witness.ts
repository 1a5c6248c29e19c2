/**
 * The simulator's witness (see `checkers/ledger.ts`): every version that has been durable on any
 * disk, or was on its way there at a crash.
 */

import type { FlareInvariants } from '../engine/checkers/regions/invariants.ts'
import type { Witness, WitnessedVersion } from './checkers/ledger.ts'
import type { Namespaces } from './workload/arguments.ts'

/**
 * The workload writes to the main namespace first. Every other ID belongs to some incarnation of
 * the other namespace.
 */
const MAIN_ID = 1

export function witnessOf(
  { versions, eventual }: FlareInvariants,
  { main, other = '' }: Namespaces,
): Witness {
  const nameOf = (id: number): string => (id === MAIN_ID ? main : other)
  const strong = [...versions.all()].map(
    ({ namespace, key, commitTs, value, expiryMs }): WitnessedVersion => ({
      ...{ namespace: nameOf(namespace), key, mode: 'strong' },
      ...{ version: commitTs, value, expiresMs: expiryMs },
    }),
  )
  const loose = [...eventual.written()].map(
    ({ namespace, key, version, value, expiryMs, atUs }): WitnessedVersion => ({
      ...{ namespace: nameOf(namespace), key, mode: 'eventual' },
      ...{ version, value, expiresMs: expiryMs, durableUs: atUs },
    }),
  )
  return { versions: [...strong, ...loose], seesEventual: true }
}
