/** What has become of each step of a round. It reads the journal without its values, and runs no code. */

import { type End, type Entry, JournalReader, type JournalRows, type Start } from './journal.ts'
import { isSetAside, type Replacements, TryFilter } from './tries.ts'

/** The characters that one handler reads. */
const SLICE_LENGTH = 500_000

export interface PastStep
  extends Pick<Start, 'id' | 'type' | 'target' | 'task' | 'isCompensation' | 'undoes'> {
  /** The position of its first start, in any try. */
  readonly order: number
  status: 'running' | 'completed' | 'failed' | 'cancelled'
  /** It has failed or was cancelled, and no attempt of it can be in progress. */
  isRefused?: boolean
  isSupplied?: boolean | undefined
  /** It has begun after the run was cancelled, so it is protected. */
  readonly followsCancellation?: true
  /** Its receiver was asked to end it. */
  isWithdrawn?: true
  /** The position at which it has given back its place at a limiter. */
  stopOrder?: number
}

export class PastSteps {
  readonly reader = new JournalReader()
  readonly #filter: TryFilter
  readonly #steps = new Map<string, PastStep>()
  readonly #orders = new Map<string, number>()
  #position = 0
  #isCancelled = false

  constructor(replacements: Replacements) {
    this.#filter = new TryFilter(replacements)
  }

  get replacements(): Replacements {
    return this.#filter.replacements
  }

  /** Those that count, in order. */
  get all(): PastStep[] {
    return [...this.#steps.values()].sort((a, b) => a.order - b.order)
  }

  /** Reads a slice of the rows. Returns whether it has come to their end. */
  read(journal: JournalRows): boolean {
    const { reader } = this
    const sliceEnd = (Math.floor(reader.length / SLICE_LENGTH) + 1) * SLICE_LENGTH
    for (const entries of reader.read(journal)) {
      for (const entry of entries) this.#add(entry)
      if (reader.length >= sliceEnd) break
    }
    return reader.row === journal.count()
  }

  #add(recorded: Entry): void {
    const position = this.#position++
    if (recorded.entry === 'start' && !this.#orders.has(recorded.id))
      this.#orders.set(recorded.id, position)
    const entry = this.#filter.pass(recorded)
    this.#isCancelled ||= entry?.entry === 'cancel'
    if (entry === undefined || !('id' in entry) || isSetAside(entry.id)) return
    const step = this.#steps.get(entry.id)
    if (entry.entry === 'start') {
      const { id, type, target, task, isCompensation, undoes } = entry
      const order = this.#orders.get(id) ?? position
      const marks = isCompensation && { isCompensation, undoes }
      this.#steps.set(id, {
        id,
        type,
        target,
        order,
        status: 'running',
        ...(task && { task }),
        ...marks,
        ...(this.#isCancelled && { followsCancellation: true }),
      })
    } else if (entry.entry === 'end' && step?.status === 'running')
      Object.assign(step, outcomeOf(entry, step))
    else if (entry.entry === 'withdraw' && step !== undefined) step.isWithdrawn = true
    else if (entry.entry === 'stop' && step?.status === 'running') step.status = 'cancelled'
    else if (entry.entry === 'stop' && step !== undefined) step.stopOrder = position
  }
}

function outcomeOf(
  { error, isSupplied }: End,
  { isWithdrawn }: PastStep,
): Pick<PastStep, 'status' | 'isRefused' | 'isSupplied'> {
  if (error === undefined) return { status: 'completed', isSupplied }
  const isCancelled = error.reason === 'withdrawn' || (isWithdrawn && error.code === 'cancelled')
  return { status: isCancelled ? 'cancelled' : 'failed', isRefused: !error.isUndetermined }
}
