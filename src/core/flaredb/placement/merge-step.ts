/**
 * The next step of a merge, derived from its record and from how both regions stand: so a driver that has just come to
 * lead goes on where the last one was. What became of it the target's log has decided; a step only asks, or helps it decide.
 */

import { isNewerEpoch } from '../region/epoch.ts'
import { validateMerge, peersOnOtherStores } from '../region/merge.ts'
import type { RegionDescriptor, RegionEpoch, OperatorStep, RegionPeer } from '../region/types.ts'
import type { MergeRecord } from './records.ts'

/** How a region's leader sees it. */
export interface MergeSide {
  readonly descriptor: RegionDescriptor
  /** A joint configuration is being left, or a move goes on. */
  readonly changing: boolean
  /** All of its peers live, as far as the driver hears. */
  readonly allLive: boolean
  readonly sealedFor: RegionDescriptor | undefined
  readonly sealedEverywhere: boolean
  readonly absorbed: RegionDescriptor | undefined
}

export interface MergeSides {
  /** Undefined: nobody leads it, or it is none any more. */
  readonly source: MergeSide | undefined
  readonly target: MergeSide | undefined
  /** Sealed for so long that its target is to be kept from taking it in, unless it may at once. */
  readonly late: boolean
  /** It is not to be any more: their namespace is on its way to another mode, for which both must be free. */
  readonly unwanted: boolean
}

export type MergeStep =
  | {
      readonly step: 'order'
      readonly of: 'source' | 'target'
      readonly epoch: RegionEpoch
      readonly order: OperatorStep
    }
  /** Of the source: to where the target lies; undefined: nowhere more, or none less. */
  | {
      readonly step: 'move'
      readonly to: RegionPeer | undefined
      readonly remove: RegionPeer | undefined
    }
  /** The target has it. */
  | { readonly step: 'bury'; readonly source: RegionDescriptor }
  | { readonly step: 'wait'; readonly why: string }
  /** Nothing comes of it, and nothing was changed. */
  | { readonly step: 'over'; readonly why: string }

export function nextMergeStep(record: MergeRecord, sides: MergeSides): MergeStep {
  const { source, target } = sides
  if (target === undefined) return wait('nobody is known to lead the target')
  if (target.absorbed?.id === record.source) return { step: 'bury', source: target.absorbed }
  if (source === undefined) return wait('nobody is known to lead the source')
  const { sealedFor, sealedEverywhere } = source
  if (sealedFor === undefined) {
    if (sides.unwanted) return { step: 'over', why: 'the mode of their namespace is changing' }
    return beforeSeal(source, target)
  }
  if (isNewerEpoch(target.descriptor.epoch, sealedFor.epoch)) {
    const { epoch } = source.descriptor
    return { step: 'order', of: 'source', epoch, order: { order: 'rollback-merge' } }
  }
  const toTarget = { step: 'order', of: 'target', epoch: sealedFor.epoch } as const
  if (sealedEverywhere && !sides.unwanted) {
    return { ...toTarget, order: { order: 'commit-merge', source: source.descriptor } }
  }
  if (sides.late || sides.unwanted) return { ...toTarget, order: { order: 'refuse-merge' } }
  return wait('not every replica of the source is sealed')
}

function beforeSeal(source: MergeSide, target: MergeSide): MergeStep {
  if (source.changing || target.changing) return wait('their replicas are being changed')
  if (!source.allLive || !target.allLive) return wait('not all replicas are live')
  const [to] = peersOnOtherStores(target.descriptor, source.descriptor)
  const [remove] = peersOnOtherStores(source.descriptor, target.descriptor)
  if (to !== undefined || remove !== undefined) return { step: 'move', to, remove }
  const problem = validateMerge(source.descriptor, target.descriptor)
  if (problem !== undefined) return { step: 'over', why: problem }
  const { epoch } = source.descriptor
  const order = { order: 'prepare-merge', target: target.descriptor } as const
  return { step: 'order', of: 'source', epoch, order }
}

const wait = (why: string): MergeStep => ({ step: 'wait', why })
