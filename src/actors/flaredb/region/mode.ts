/** A region serves one mode at a time, and refuses the other by name. */

import type { RegionMode } from '../../../core/eventual/types.ts'
import type { NamespaceMode, RegionRefusal } from '../../../core/region/types.ts'
import type { Context, Question } from '../../../runtime/actor.ts'
import type { Message } from '../../../runtime/message.ts'
import type { EventualUnfit } from '../../../wire/messages/eventual.ts'
import { refuse } from './refuse.ts'

/** Undefined: what is asked in this mode may be done. A sealed region is still read. */
export function refusedByMode(
  { mode, sealed }: RegionMode,
  asked: NamespaceMode,
  to: 'read' | 'write',
): RegionRefusal | undefined {
  if (mode !== asked) {
    return { reason: asked === 'strong' ? 'eventual-namespace' : 'strong-namespace' }
  }
  return sealed && to === 'write' ? { reason: 'mode-changes' } : undefined
}

/** What a strong region says to what only an eventual one can do. */
export function refuseEventual({ kind }: Message, question: Question, context: Context): void {
  if (kind === 'eventual.write' || kind === 'eventual.read') {
    refuse(question, { reason: 'strong-namespace' }, context)
  } else {
    const unfit: EventualUnfit = { kind: 'eventual.unfit', reason: 'mode' }
    context.answer(question, unfit)
  }
}
