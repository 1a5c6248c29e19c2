/** The indexes of a workflow: those that every workflow has, and those of its input. */

import type { Indexed, QueryContext } from 'plasma-cluster/actors'
import type { Settings } from './driver.ts'
import { JournalReader } from './journal.ts'
import { type collections, isLive, type RunState } from './state.ts'
import { load, type Stored, shorten } from './values.ts'

type Context = Pick<QueryContext<typeof collections>, 'collections'>
type Index = (state: RunState, context: Context) => Indexed

/** In any script, it fits in the value of an index. */
const MAX_NAME_LENGTH = 100

export const RUN_INDEXES: Record<string, Index> = {
  status: (state) =>
    state.status === 'none'
      ? null
      : [state.status, state.endedMs ?? state.parkedMs ?? state.startedMs ?? 0],
  step: (state) =>
    isLive(state)
      ? new Set(state.waitingFor.map((id, i) => [stepNameOf(id), state.sinceMs?.[i] ?? 0]))
      : null,
  started: (state) => state.startedMs,
  duration: ({ startedMs = 0, endedMs }) => endedMs && endedMs - startedMs,
  retries: (state) => state.retries,
  slow: ({ slowest }) => slowest && [slowest.ms, stepNameOf(slowest.step)],
}

/** Without the numbers that tell the steps of a loop apart. */
const stepNameOf = (id: string): string => shorten(id.replace(/#\d+/g, ''), MAX_NAME_LENGTH)

export function indexesOf(workflow: Settings): Record<string, Index> {
  const indexes = { ...RUN_INDEXES }
  for (const [name, attribute] of Object.entries(workflow.indexes ?? {})) {
    const read = (context: Context): Indexed => {
      // It is absent while its rows are being loaded.
      const [entry] = new JournalReader().read(context.collections.journal).next().value ?? []
      const input = entry && load(workflow.input, entry as Stored)
      return input && input.problem === undefined ? attribute(input.value) : null
    }
    const index: Index = (state, context) => {
      try {
        return read(context)
      } catch (error) {
        // A bug in an index must not keep a run from being cancelled.
        if (state.isCancelled) return null
        throw error
      }
    }
    // An index is rebuilt when its text changes.
    indexes[name] = Object.assign(index, { toString: () => `${attribute}` })
  }
  return indexes
}
