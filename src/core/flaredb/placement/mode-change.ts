/**
 * The state machine of a namespace's mode change. Each step is derived from the record and the
 * regions' status alone, so that a new leader can continue the change.
 */

import { equalBytes } from '../../../base/bytes.ts'
import type { NodeName } from '../../../base/ids.ts'
import type { ModeProgress } from '../region/mode.ts'
import type { NamespaceId, NamespaceMode, OperatorStep, RegionDescriptor } from '../region/types.ts'
import type { ClusterState } from './cluster-state.ts'
import type { ModeChangeRecord, NamespaceRecord } from './records.ts'

type ModeOperatorStep = Extract<OperatorStep, { readonly type: 'mode' }>

export type ModeStep =
  | { readonly step: 'send'; readonly action: ModeOperatorStep['step'] }
  | { readonly step: 'wait'; readonly reason: string }
  /** The region has completed the current phase. */
  | { readonly step: 'done' }

/** Returns the record after a request for mode `to`, or an error message. */
export function requestMode(record: NamespaceRecord, to: NamespaceMode): NamespaceRecord | string {
  const { namespace, change } = record
  if (change === undefined) {
    if (namespace.mode === to) return record
    const epoch = namespace.modeEpoch + 1
    return withChange(record, { to, epoch, phase: 'seal' })
  }
  if (change.phase === 'unseal') {
    return to === namespace.mode
      ? record
      : 'the change is being cancelled; retry when that has finished'
  }
  if (to === change.to) return record
  if (change.phase === 'convert')
    return 'its rows are already being converted; wait, then change it back'
  return withChange(record, { to: namespace.mode, epoch: change.epoch + 1, phase: 'unseal' })
}

/**
 * Describes a store that lacks the room for a change of the namespace's mode, if there is one. The
 * change writes every row again, and the old rows are freed only some time after that.
 */
export function describeLackOfRoom(
  cluster: ClusterState,
  namespace: NamespaceId,
  minFreeBytes: number,
): string | undefined {
  const needed = new Map<NodeName, number>()
  for (const { descriptor, bytes } of cluster.regions.inNamespace(namespace))
    for (const { store } of descriptor.peers) needed.set(store, (needed.get(store) ?? 0) + bytes)
  const mebibytes = (bytes: number) => `${Math.ceil(Math.max(0, bytes) / 2 ** 20)} MiB`
  for (const [store, bytes] of needed) {
    const roomBytes = (cluster.lastHeartbeat(store)?.load.freeBytes ?? Infinity) - minFreeBytes
    if (bytes > Math.max(0, roomBytes))
      return `store ${store} needs ${mebibytes(bytes)} for a second copy of its rows, but has ${mebibytes(roomBytes)} beyond limits.minFreeBytes`
  }
  return undefined
}

/** Returns a region's next step in the current phase. */
export function nextModeStep(
  change: ModeChangeRecord,
  { mode, converting, blockers }: ModeProgress,
): ModeStep {
  const { phase, epoch, to } = change
  if (mode.epoch < epoch) {
    return phase === 'convert'
      ? wait('its replicas to be sealed against writes')
      : { step: 'send', action: phase }
  }
  switch (phase) {
    case 'seal':
      return blockers.length === 0 ? DONE : wait(blockers.join(', '))
    case 'unseal':
      return DONE
    case 'convert':
      if (!mode.sealed && mode.mode === to) return DONE
      return converting ? wait('its rows to be converted') : { step: 'send', action: 'convert' }
  }
}

/** Returns the record after all regions have completed the current phase. */
export function completePhase(record: NamespaceRecord): NamespaceRecord {
  const { namespace, change } = record
  if (change === undefined) return record
  const { phase, to, epoch } = change
  if (phase === 'seal') return withChange(record, { ...change, phase: 'convert' })
  const changed = { ...namespace, mode: to, modeEpoch: epoch, to: undefined }
  return { ...record, namespace: changed, change: undefined }
}

/**
 * Whether the regions, in key order, cover all keys. An unreported region could still accept
 * writes.
 */
export function coversAllKeys(regions: readonly RegionDescriptor[]): boolean {
  let nextKey: Uint8Array | undefined = new Uint8Array(0)
  for (const { from, to } of regions) {
    if (nextKey === undefined || !equalBytes(nextKey, from)) return false
    nextKey = to.length === 0 ? undefined : to
  }
  return nextKey === undefined
}

function withChange(record: NamespaceRecord, change: ModeChangeRecord): NamespaceRecord {
  const to = change.phase === 'unseal' ? undefined : change.to
  return { ...record, namespace: { ...record.namespace, to }, change }
}

const DONE: ModeStep = { step: 'done' }
const wait = (reason: string): ModeStep => ({ step: 'wait', reason })
