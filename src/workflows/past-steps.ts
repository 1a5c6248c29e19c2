/** What has become of each step of a round. It reads the journal without its values, and runs no code. */

import {
  type End,
  type Entry,
  hasKey,
  isCertainRefusal,
  isWork,
  JournalReader,
  type JournalRows,
  type Start,
  signalOf,
} from './journal.ts'
import { isSupersededId, RetryFilter, type SupersededSteps } from './superseded-steps.ts'

/** The characters that one handler reads. */
const SLICE_LENGTH = 500_000

export interface PastStep
  extends Pick<
    Start,
    'id' | 'type' | 'target' | 'task' | 'isCompensation' | 'undoes' | 'answers' | 'told'
  > {
  /** The position of its latest start. */
  readonly position: number
  /** The retry number of the step's latest start. */
  readonly retryNumber: number
  /** True for a signal whose sender has asked for a reply. */
  hasSender?: boolean
  /** The position of its first start, in any try. */
  readonly order: number
  status: 'running' | 'completed' | 'failed' | 'cancelled'
  /** True if the step has failed or was cancelled, and none of its attempts has done its work or can be in progress. */
  isRefused?: boolean
  /** An earlier try of this effect may have done the work under the same key. */
  readonly hasUsedKey: boolean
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
  /** For each name that a compensation `undoes`, the position at which the latest such compensation has begun, in any try. */
  readonly compensated = new Map<string, number>()
  readonly #filter: RetryFilter
  readonly #steps = new Map<string, PastStep>()
  #position = 0
  #isCancelled = false

  constructor(superseded: SupersededSteps) {
    this.#filter = new RetryFilter(superseded)
  }

  get superseded(): SupersededSteps {
    return this.#filter.superseded
  }

  /** The steps that count, in order. */
  get all(): PastStep[] {
    const steps = this.#steps
      .values()
      .filter(({ id, retryNumber }) => !this.superseded.isSuperseded(id, retryNumber))
    return [...steps].sort((a, b) => a.order - b.order)
  }

  /** The steps that an earlier retry has replaced under their old keys, and that the code has not begun again. */
  get dormant(): PastStep[] {
    const { superseded } = this
    const isDormant = ({ id, retryNumber }: PastStep) =>
      superseded.isSuperseded(id, retryNumber) && retryNumber >= superseded.keyRetryNumberOf(id)
    return [...this.#steps.values().filter(hasKey).filter(isDormant)]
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

  #add(entry: Entry): void {
    const position = this.#position++
    if (this.#filter.translate(entry)?.entry === 'cancel') this.#isCancelled = true
    if (!('id' in entry) || isSupersededId(entry.id)) return
    const step = this.#steps.get(entry.id)
    if (entry.entry === 'start') {
      const { id, type, target, task, isCompensation, undoes, told } = entry
      const marks = isCompensation && { isCompensation, undoes }
      if (isWork(entry)) for (const name of undoes ?? []) this.compensated.set(name, position)
      this.#steps.set(id, {
        ...{ id, type, target, told, position },
        hasUsedKey:
          step?.type === 'run' &&
          !step.isRefused &&
          step.retryNumber >= this.superseded.keyRetryNumberOf(id),
        order: step?.order ?? position,
        retryNumber: this.#filter.retryNumber,
        answers: signalOf(entry),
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
  end: End,
  { isWithdrawn, hasUsedKey }: PastStep,
): Pick<PastStep, 'status' | 'isRefused' | 'isSupplied' | 'hasSender'> {
  const { error, isSupplied, waiter } = end
  if (error === undefined)
    return { status: 'completed', isSupplied, hasSender: waiter !== undefined }
  const isCancelled = error.reason === 'withdrawn' || (isWithdrawn && error.code === 'cancelled')
  return {
    status: isCancelled ? 'cancelled' : 'failed',
    isRefused: isCertainRefusal(end) && !hasUsedKey,
  }
}
