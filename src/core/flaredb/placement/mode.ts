/**
 * A namespace on its way to its other mode: what is written down of it, what each of its regions is to do next, and how
 * it ends. Derived from the record and from how the regions stand, so that whoever leads next goes on from there.
 */

import { equalBytes } from '../../../base/bytes.ts'
import type { ModeProgress } from '../region/mode.ts'
import type { NamespaceMode, RegionDescriptor, OperatorStep } from '../region/types.ts'
import type { ModeChangeRecord, NamespaceRecord } from './records.ts'

type ModeOrder = Extract<OperatorStep, { readonly order: 'mode' }>

export type ModeStep =
  | { readonly step: 'order'; readonly order: ModeOrder['step'] }
  | { readonly step: 'wait'; readonly why: string }
  /** As far as this phase goes. */
  | { readonly step: 'done' }

/** The record after somebody wants this mode; a text: why it cannot be. */
export function modeWanted(record: NamespaceRecord, to: NamespaceMode): NamespaceRecord | string {
  const { namespace, change } = record
  if (change === undefined) {
    if (namespace.mode === to) return record
    const epoch = namespace.modeEpoch + 1
    return withChange(record, { to, epoch, phase: 'seal' })
  }
  if (change.phase === 'unseal') {
    return to === namespace.mode ? record : 'it is being called off: ask again when that is done'
  }
  if (to === change.to) return record
  if (change.phase === 'carry')
    return 'its rows are being carried already: wait, then change it back'
  return withChange(record, { to: namespace.mode, epoch: change.epoch + 1, phase: 'unseal' })
}

/** What a region that stands so is to do. */
export function modeStep(
  change: ModeChangeRecord,
  { mode, carrying, waits }: ModeProgress,
): ModeStep {
  const { phase, epoch, to } = change
  if (mode.epoch < epoch) {
    return phase === 'carry' ? wait('it was not sealed') : { step: 'order', order: phase }
  }
  switch (phase) {
    case 'seal':
      return waits.length === 0 ? DONE : wait(waits.join(', '))
    case 'unseal':
      return DONE
    case 'carry':
      if (!mode.sealed && mode.mode === to) return DONE
      return carrying ? wait('its rows are being carried') : { step: 'order', order: 'carry' }
  }
}

/** All regions have come through the phase: what is written down next. */
export function modePhaseOver(record: NamespaceRecord): NamespaceRecord {
  const { namespace, change } = record
  if (change === undefined) return record
  const { phase, to, epoch } = change
  if (phase === 'seal') return withChange(record, { ...change, phase: 'carry' })
  const over = { ...namespace, mode: to, modeEpoch: epoch, to: undefined }
  return { ...record, namespace: over, change: undefined }
}

/** No key is missing: a region that nobody has reported may take writes as ever. Regions in the order of their keys. */
export function coverAll(regions: readonly RegionDescriptor[]): boolean {
  let at: Uint8Array | undefined = new Uint8Array(0)
  for (const { from, to } of regions) {
    if (at === undefined || !equalBytes(at, from)) return false
    at = to.length === 0 ? undefined : to
  }
  return at === undefined
}

function withChange(record: NamespaceRecord, change: ModeChangeRecord): NamespaceRecord {
  const to = change.phase === 'unseal' ? undefined : change.to
  return { ...record, namespace: { ...record.namespace, to }, change }
}

const DONE: ModeStep = { step: 'done' }
const wait = (why: string): ModeStep => ({ step: 'wait', why })
