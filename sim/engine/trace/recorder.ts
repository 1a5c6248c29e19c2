/** Records a run, and assembles its `Trace`. Recording changes nothing in the run. */

import { EXTERNAL } from '../../../src/runtime/placement.ts'
import type { Violation } from '../violation.ts'
import type { Scheduler } from '../world/scheduler.ts'
import { describeInvoke, describeReturn, type HistoryCall } from './calls.ts'
import { EventLog, type RecordedEvent } from './event-log.ts'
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

  constructor(scheduler: Scheduler, options: RecordOptions) {
    this.#options = options
    this.#log = new EventLog(scheduler, options)
    this.spans = new SpanRecorder(this.#log)
    this.inputs = new InputRecorder(this.#log, this.spans)
    if (!options.entries) return
    scheduler.onEntry = ({ node, kind, digest = 0 }, message) =>
      this.#log.addEntry(`${node} ${kind} (${digest}) ${message}`)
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
    const clients = new ClientEvents(this.#log.added, shown, inputs, endUs)
    const recorded = [...inputs, ...faults, ...clients.events].sort(
      (a, b) => a.atUs - b.atUs || a.id - b.id,
    )
    const ids = new Map(recorded.map(({ id }, index) => [id, index]))
    const states = new Map<string, number>()
    const events = recorded.map((event, id): TraceEvent => {
      const { cause: _, state, invoke, ...fields } = event
      const cause = clients
        .causesOf(event)
        .map((each) => ids.get(each) ?? id)
        .find((each) => each < id)
      if (state !== undefined && !states.has(state)) states.set(state, states.size)
      return {
        ...fields,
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

/**
 * The invokes and returns of calls. A simulated client calls its node's request handlers directly,
 * so a call is linked to what those did on that node at the same virtual microsecond.
 */
class ClientEvents {
  readonly events: RecordedEvent[] = []
  readonly #ids = new Map<HistoryCall, number[]>()
  /** Event IDs by time and node. Some workloads do not record the node. */
  readonly #invokes = new Map<string, number>()
  readonly #externalInputs = new Map<string, number>()
  readonly #firstId: number

  constructor(
    firstId: number,
    calls: readonly HistoryCall[],
    inputs: readonly RecordedEvent[],
    endUs: number,
  ) {
    this.#firstId = firstId
    for (const { actor, atUs, process, id } of inputs) {
      if (actor === EXTERNAL) this.#externalInputs.set(`${atUs} ${process}`, id).set(`${atUs} `, id)
    }
    for (const call of calls) if (call.invokeUs <= endUs) this.#addCall(call, endUs)
  }

  idsOf(call: HistoryCall): readonly number[] {
    return this.#ids.get(call) ?? []
  }

  /** The candidates for an event's cause, the best first. */
  causesOf({ cause }: RecordedEvent): number[] {
    const { atUs, node } = cause?.external ?? {}
    return [
      this.#invokes.get(`${atUs} ${node}`),
      this.#invokes.get(`${atUs} `),
      cause?.event,
      // An `await` continues after the input that settled its promise.
      this.#externalInputs.get(`${atUs} ${node}`),
    ].filter((id) => id !== undefined)
  }

  #addCall(call: HistoryCall, endUs: number): void {
    const { client: process, type: name = 'call', node = '', invokeUs, returnUs } = call
    const add = (fields: Omit<RecordedEvent, 'id' | 'process' | 'name'>): number => {
      const id = this.#firstId + this.events.length
      this.events.push({ id, process, name, ...fields })
      this.#ids.set(call, [...this.idsOf(call), id])
      return id
    }
    const invoke = add({ type: 'invoke', atUs: invokeUs, detail: describeInvoke(call) })
    this.#invokes.set(`${invokeUs} ${node}`, invoke)
    if (returnUs === undefined || returnUs > endUs) return
    // A retry may have gone to another node.
    const event = this.#externalInputs.get(`${returnUs} `) ?? invoke
    add({ type: 'return', atUs: returnUs, detail: describeReturn(call), cause: { event }, invoke })
  }
}
