/** A VM's state as its owner sees it. */

import type { Spec } from './actors/protocol.ts'
import type { VmState } from './actors/vm.ts'

export interface VmStatus extends Spec {
  readonly desired: VmState['desired']
  readonly observed: ReturnType<typeof phaseOf>
  /** Where it runs, or else where its local disk is. */
  readonly host: string | null
  readonly error: string | null
}

/** Returns undefined if the VM does not exist. */
export function statusOf(state: VmState | undefined): VmStatus | undefined {
  if (state?.spec == null) return undefined
  const { spec, desired, run, diskHost } = state
  const { image, cpus, memoryMiB, disk } = spec
  const observed = phaseOf(state)
  const host = run?.host ?? diskHost
  const error =
    observed === 'unknown'
      ? `host ${host} is not responding, and may still be running the VM`
      : state.error
  return { desired, observed, host, image, cpus, memoryMiB, disk, error }
}

function phaseOf({ desired, run, error }: VmState) {
  if (run?.hostUp === false) return 'unknown'
  if (desired === 'deleted') return 'deleting'
  if (desired === 'stopped') return run === null ? 'stopped' : 'stopping'
  if (run?.stopping) return 'stopping'
  if (run?.startedMs != null) return 'running'
  if (error !== null) return 'failed'
  return run?.host == null ? 'pending' : 'starting'
}
