/** Records a run, and assembles its `Trace`. Recording changes nothing in the run. */

import type { Violation } from '../violation.ts'
import type { Scheduler } from '../world/scheduler.ts'
import type { HistoryCall } from './calls.ts'
import { ClientEvents, type Transfer } from './client-events.ts'
import { EventLog } from './event-log.ts'
import { explain, involvedCalls } from './explanation.ts'
import { InputRecorder } from './inputs.ts'
import { SpanRecorder } from './spans.ts'
import type { RecordOptions, Trace, TraceEvent } from './types.ts'

export interface FinishedRun extends Pick<Trace, 'name' | 'nodes' | 'violations'> {
  readonly calls: readonly HistoryCall[]
}

export class Recorder {
  readonly inputs: InputRecorder
  readonly spans: SpanRecorder
  readonly #log: EventLog
  readonly #options: RecordOptions
  /** They grow with the history, which the suite keeps anyway. */
  readonly #transfers: Transfer[] = []

  constructor(scheduler: Scheduler, options: RecordOptions) {
    this.#options = options
    this.#log = new EventLog(scheduler, options)
    this.spans = new SpanRecorder(this.#log)
    this.inputs = new InputRecorder(this.#log, this.spans)
    if (!options.entries) return
    scheduler.onEntry = ({ node, kind, digest = 0 }, message) =>
      this.#log.addEntry(`${node} ${kind} (${digest}) ${message}`)
  }

  /** For clients whose calls have a latency. */
  onTransfer(type: Transfer['type'], client: string, node: string): void {
    this.#transfers.push({ type, client, node, atUs: this.#log.nowUs })
  }

  /** Call it once, after the run. */
  finish({ calls, ...run }: FinishedRun): Trace {
    const endUs = Math.min(this.#log.nowUs, this.#options.untilUs ?? Number.POSITIVE_INFINITY)
    const inputs = this.#log.takeAll()
    const { faults } = this.spans
    const omitted = this.#log.added - inputs.length - faults.length
    const fromUs = omitted === 0 ? 0 : (inputs[0]?.atUs ?? endUs)
    const violation: Violation | undefined = run.violations[0]
    const involved = violation ? involvedCalls(violation, calls, endUs) : []
    const shown = calls.filter(
      (call) => involved.includes(call) || (call.returnUs ?? call.invokeUs) >= fromUs,
    )
    const clients = new ClientEvents(this.#log.added, shown, inputs, this.#transfers, endUs)
    const recorded = [...inputs, ...faults, ...clients.events].sort(
      (a, b) => a.atUs - b.atUs || a.id - b.id,
    )
    const ids = new Map(recorded.map(({ id }, index) => [id, index]))
    const states = new Map<string, number>()
    const lost = this.inputs.lostMessages()
    const events = recorded.map((event, id): TraceEvent => {
      const { cause: _, state, invoke, ...fields } = event
      const cause = clients
        .causesOf(event)
        .map((each) => ids.get(each) ?? id)
        .find((each) => each < id)
      if (state !== undefined && !states.has(state)) states.set(state, states.size)
      const notes = lost.get(event.id)
      return {
        ...fields,
        ...(notes && { notes }),
        id,
        ...(cause !== undefined && { cause }),
        ...(invoke !== undefined && { invoke: ids.get(invoke) as number }),
        ...(state !== undefined && { state: states.get(state) as number }),
      }
    })
    const operations = involved.map((call) =>
      clients.idsOf(call).map((id) => ids.get(id) as number),
    )
    return {
      ...run,
      replay: '',
      clients: [...new Set(clients.events.map(({ process }) => process))].sort(),
      events,
      omitted,
      states: [...states.keys()].map((state) => JSON.parse(state)),
      spans: this.spans.spans(endUs),
      explanation: violation ? explain(violation, events, operations) : [],
      endUs,
      ...(this.#options.entries && { entries: this.#log.entries }),
    }
  }
}
