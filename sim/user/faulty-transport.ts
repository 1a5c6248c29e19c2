/** Loses a client's calls and breaks its subscriptions, on the way to the nodes or to the model. */

import type { ActorTransport, TransportOutcome } from '../../src/client/actors/transport.ts'
import type { ActorCall, CallResult, SubscribeRequest } from '../../src/core/durable/types.ts'
import type { Calendar } from './calendar.ts'
import type { Faults } from './faults.ts'
import type { CallOrigin, Runs } from './runs.ts'
import { nameOf } from './states.ts'
import { childId, type Journal } from './story/journal.ts'
import type { Tasks } from './tasks.ts'

const LOSSES = {
  replies: 'is sent, but no reply arrives in time',
  requests: 'is lost on its way',
  late: 'arrives only after its client has given up',
  refused: 'finds the cluster unavailable',
} as const
type Loss = keyof typeof LOSSES
const WEIGHTED_LOSSES: readonly Loss[] = [
  'replies',
  'replies',
  'replies',
  'requests',
  'late',
  'refused',
]

/** A call that the workload waits for. The client may make several attempts. */
export interface OpenCall extends Pick<ActorCall, 'actor' | 'handler'> {
  readonly origin: CallOrigin
  /** As JSON. */
  readonly input: string
  readonly maxLateUs: number
  /** Set at the first attempt. */
  sent?: { readonly sequence: number; readonly loss: Loss | undefined; readonly lateUs: number }
  /** Runs when the client gives up. */
  onEnd?: () => void
}

export interface FaultyServices {
  readonly tasks: Tasks
  readonly faults: Faults
  readonly journal: Journal
  readonly runs: Runs
  readonly calendar: Calendar
  /** Whether some nodes still lack the new code. */
  isUpgrading(): boolean
}

export type Connection = ActorTransport & { readonly node: string }

export class FaultyTransport implements ActorTransport {
  readonly open = new Set<OpenCall>()
  readonly #client: string
  readonly #inner: Connection
  readonly #services: FaultyServices
  #pages = 0

  constructor(client: string, inner: Connection, services: FaultyServices) {
    this.#client = client
    this.#inner = inner
    this.#services = services
  }

  get node(): string {
    return this.#inner.node
  }

  readonly openSession: ActorTransport['openSession'] = (...args) =>
    this.#inner.openSession(...args)
  readonly inspect: ActorTransport['inspect'] = (...args) => this.#inner.inspect(...args)
  readonly list: ActorTransport['list'] = (...args) => this.#inner.list(...args)
  readonly search: ActorTransport['search'] = (...args) => this.#inner.search(...args)
  /** A client must notice that its session has become old. */
  readonly nowMs = (): number => this.#inner.nowMs() + this.#services.calendar.skippedMs
  readonly sleep = (ms: number): Promise<void> => this.#inner.sleep(ms)

  call(call: ActorCall, timeoutMs: number): Promise<TransportOutcome<CallResult>> {
    const open = this.#find(call)
    const send = (): Promise<TransportOutcome<CallResult>> => this.#inner.call(call, timeoutMs)
    if (open === undefined) return send()
    this.#services.runs.onCall(call, open.origin)
    return this.attempt(open, call.id.sequence, timeoutMs, send)
  }

  /** Makes one attempt of a call with `send`, unless a fault loses it. */
  async attempt(
    open: OpenCall,
    sequence: number,
    timeoutMs: number,
    send: () => Promise<TransportOutcome<CallResult>>,
  ): Promise<TransportOutcome<CallResult>> {
    const { faults, journal, runs, isUpgrading } = this.#services
    const { actor, handler, origin, sent, maxLateUs } = open
    if (sent === undefined) {
      const random = faults.strike('lose-calls', origin.id)
      const loss = random?.pick(WEIGHTED_LOSSES)
      const lateUs = random ? Math.min(maxLateUs, faults.delayUs(random, nameOf(actor))) : 0
      const describe = () =>
        `${this.#client}'s call of ${handler} on ${nameOf(actor)} ${LOSSES[loss as Loss]}`
      open.sent = { sequence, loss, lateUs }
      if (loss !== undefined) journal.addFault(this.#client, 'lose-calls', describe, origin.entry)
      const sendUnheard = (): void => {
        faults.delays++
        void send().then(() => faults.delays--)
      }
      if (loss === 'replies') sendUnheard()
      if (loss === 'late') open.onEnd = () => faults.after(lateUs, sendUnheard)
    }
    const loss = open.sent?.loss
    if (loss !== undefined) {
      await this.sleep(timeoutMs)
      const code = loss === 'refused' ? 'unavailable' : 'undetermined'
      return { ok: false, problem: { code, text: 'no node replied in time' } }
    }
    const wasUpgrading = isUpgrading()
    const outcome = await send()
    if (outcome.ok) runs.onReply(origin)
    const code = outcome.ok ? undefined : outcome.problem.code
    if (!wasUpgrading || (code !== 'not-found' && code !== 'incompatible')) return outcome
    return { ok: false, problem: { code: 'unavailable', text: 'the node lacks the new code' } }
  }

  async *subscribe(request: SubscribeRequest, signal: AbortSignal | undefined) {
    const { faults, journal, tasks } = this.#services
    const actor = nameOf(request)
    for await (const page of this.#inner.subscribe(request, signal)) {
      const random = faults.strike('reconnect-subscribers', childId(this.#pages++, this.#client))
      if (random === undefined || !page.ok) {
        yield page
        continue
      }
      const describe = () => `${this.#client}'s subscription to ${actor} is interrupted`
      journal.addFault(this.#client, 'reconnect-subscribers', describe)
      await tasks.wait<void>((resolve) => faults.after(faults.delayUs(random, actor), resolve))
      yield { ok: false, problem: { code: 'unavailable', text: 'the stream was reset' } } as const
      return
    }
  }

  /** Equal calls that are open at the same time are interchangeable. */
  #find({ actor, handler, input, id }: ActorCall): OpenCall | undefined {
    const equal = [...this.open].filter(
      (each) =>
        each.handler === handler && each.input === input && nameOf(each.actor) === nameOf(actor),
    )
    return (
      equal.find(({ sent }) => sent?.sequence === id.sequence) ?? equal.find(({ sent }) => !sent)
    )
  }
}
