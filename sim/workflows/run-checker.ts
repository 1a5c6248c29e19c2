/** Compares one run with the model, entry by entry, and each result with what has happened outside the run. */

import assert from 'node:assert/strict'
import type { End, Entry, Start } from '../../src/workflows/journal.ts'
import type { RunStatus } from '../../src/workflows/status.ts'
import { PLANTED } from './actors.ts'
import { type Outcome, type Pending, Round } from './model.ts'
import { type Node, PAUSE, type Program } from './program.ts'

/** What has become of the work of an effect, a request or a message. */
export interface Work {
  /** How often a handler has applied it. */
  applied: number
  /** An effect has returned or refused. */
  isDone: boolean
  key?: string
  /** The run was told that it was not applied, or that it was. */
  expected?: 0 | 1
}

export interface Signal {
  readonly name: string
  readonly value: number
  readonly atMs: number
}

/** What a run's checker needs of the others. */
export interface Surroundings {
  readonly works: Map<string, Work>
  /** All runs so far, with their keys. */
  readonly history: readonly [string, RunChecker][]
  mark(name: 'refused' | 'withdrawn' | 'parked' | 'checkpoint' | 'compensated' | 'unread'): void
}

/** Why a run may be parked: a bug of the program, or a fault of the simulator. */
const CAUSES = new RegExp(`${PLANTED}|connection was reset|no response within|every attempt ended`)

const nameOf = (id: string): string => id.replace(/^.*\/|#\d+$/g, '')

export class RunChecker {
  readonly id: string
  readonly program: Program
  /** Accepted, and not taken. Oldest first. */
  readonly signals: Signal[]
  /** The step of the run that has started it. */
  parent: { readonly run: RunChecker; readonly step: Pending | undefined } | undefined
  isCancelled = false
  isForced = false
  /** As its clients get it. */
  end: { readonly status: string; readonly outcome: Outcome; readonly atMs: number } | undefined
  readonly #world: Surroundings
  #round: Round
  #rounds = 1
  #view: string | undefined
  #refused: string[] = []
  /** By the keys of the children. */
  readonly #children = new Map<string, Pending>()

  constructor(id: string, program: Program, signals: Signal[], world: Surroundings) {
    this.id = id
    this.program = program
    this.signals = signals
    this.#world = world
    this.#round = new Round(program.rounds[0] as Node, null, program.rounds.length === 1)
  }

  /** The limiters at which it has a place. */
  get gates(): number[] {
    return this.isForced ? [] : [...this.#round.places].map((node) => Object(node).gate)
  }

  stepOfChild(key: string): Pending | undefined {
    return this.#children.get(key)
  }

  /** Whether it no longer wants the result of this step. */
  hasGivenUp(step: Pending | undefined): boolean {
    return (
      this.isForced || step?.branch.mustThrow === true || !this.#round.pending.has(step as Pending)
    )
  }

  follow(entry: Entry): void {
    if (entry.entry === 'start') this.#onStart(entry)
    else if (entry.entry === 'end' && !this.isForced) this.#onEnd(entry)
    else if (entry.entry === 'cancel') {
      assert.ok(this.isCancelled, 'it is cancelled without a request')
      this.#round.cancel()
    } else if (entry.entry === 'refused') this.#refused.push(nameOf(entry.id))
    else if (entry.entry === 'input' && entry.atMs !== undefined)
      this.#onCheckpoint(entry.given, entry.atMs)
  }

  /** `isIdle`: the run has no work left for a later handler. */
  compare(state: RunStatus, isIdle: boolean, nowMs: number): void {
    const { status, error, unread = {} } = state
    const round = this.#round
    const counts = Object.entries(Object.groupBy(this.signals, ({ name }) => name))
    assert.deepEqual(
      unread,
      Object.fromEntries(counts.map(([name, all]) => [name, all?.length])),
      'its unread signals differ',
    )
    if (state.endedMs !== undefined) {
      this.#compareEnd(state)
      return
    }
    if (!this.isForced)
      assert.equal(round.root.isCancelled, this.isCancelled, 'its cancellation is lost')
    if (status === 'parked') {
      assert.match(`${error?.message}`, CAUSES)
      this.#world.mark('parked')
    }
    // A bug in its function stops all branches, and one in a step only that.
    if (!isIdle || (status === 'parked' && error?.step === undefined)) return
    assert.ok(!this.isForced && round.outcome === undefined, 'it should have ended')
    const pending = [...round.pending]
    assert.deepEqual(
      pending.filter(({ begun }) => !begun).map(({ name }) => name),
      [],
      'steps have not begun',
    )
    assert.deepEqual(
      state.waitingFor,
      pending.slice(0, 10).map(({ begun }) => begun?.id),
    )
    assert.ok(
      status === 'running' || pending.some(({ begun }) => begun?.id === error?.step),
      'it is parked at a step that is over',
    )
    assert.equal(state.view, round.view ?? this.#view)
    assert.ok(this.#nextWaits(nowMs).length === 0, 'it has left a signal or a sleep waiting')
  }

  #compareEnd({ status, value, error, view, endedMs = 0 }: RunStatus): void {
    const round = this.#round
    const outcome = this.isForced ? { code: 'cancelled', isCancellation: true } : round.outcome
    assert.ok(outcome, `it is ${status}, but should go on`)
    const expected =
      'value' in outcome
        ? ['completed', outcome.value]
        : [outcome.isCancellation ? 'cancelled' : 'failed', outcome.code]
    assert.deepEqual([status, status === 'completed' ? value : error?.code], expected)
    if (!this.isForced)
      assert.deepEqual([view, this.#refused], [round.view ?? this.#view, round.refused])
    if (this.#refused.length > 0) this.#world.mark('refused')
    if (this.signals.length > 0) this.#world.mark('unread')
    this.end ??= { status, outcome, atMs: endedMs }
  }

  #onStart({ id, type, target = '', given, atMs }: Start): void {
    const name = nameOf(id)
    const step = [...this.#round.pending].find((each) => !each.begun && each.name === name)
    assert.ok(step && step.type === type && !this.isForced, `step ${id} should not begin`)
    step.begun = { id, atMs }
    if (step.isCompensation) this.#world.mark('compensated')
    if (type === 'child') this.#children.set(target.replace('job/', ''), step)
    if (type !== 'run' && type !== 'request' && type !== 'send') return
    assert.equal(Object(given).seen, step.seen, `the branches came to ${id} in another order`)
    const label = `${this.id}/${name}`
    assert.ok(!this.#world.works.has(label), `step ${id} begins twice`)
    this.#world.works.set(label, {
      applied: 0,
      isDone: false,
      ...(type === 'send' && { expected: 1 }),
    })
  }

  #onEnd(end: End): void {
    const step = [...this.#round.pending].find(({ begun }) => begun?.id === end.id)
    // It may have been given up before its result arrived.
    if (step === undefined) {
      assert.ok(!/^(red|blue|ask)$/.test(nameOf(end.id)), `${end.id} has lost a signal`)
      return
    }
    this.#round.end(step, this.#outcomeOf(step, end))
  }

  /** Asserts that the step may end in this way. */
  #outcomeOf(step: Pending, end: End): Outcome {
    const { id, error, given, value = given ?? null } = end
    const { node, type } = step
    if (type === 'signal' || type === 'sleep') this.#takeWait(step, end)
    if (node.type === 'child') return this.#outcomeOfChild(step, end)
    if (type === 'run' || type === 'request') return this.#outcomeOfWork(step, end)
    assert.equal(error, undefined, `${id} cannot fail`)
    if (node.type === 'unread')
      assert.equal(value, this.signals.filter(({ name }) => name === node.signal).length)
    return { value }
  }

  #outcomeOfWork({ node, name, branch, begun, isCompensation }: Pending, end: End): Outcome {
    const { id, error, given, value = given, atMs } = end
    const label = `${this.id}/${name}`
    const work = this.#world.works.get(label) as Work
    const { plan, isLimited = false, timeoutMs = Infinity } = Object(node)
    if (error === undefined) {
      assert.ok(
        value === label && (work.isDone || work.applied === 1),
        `${id} has a result from nowhere`,
      )
      return { value }
    }
    const { reason, code = reason } = error
    if (node.type === 'request' && !error.isUndetermined) work.expected = 0
    if (reason === 'withdrawn') {
      assert.ok(branch.mustThrow, `${id} is withdrawn without a cancellation`)
      assert.ok(
        work.applied === 0 || plan === 'later' || plan === 'never',
        `${id} has lost its reply`,
      )
      this.#world.mark('withdrawn')
      return { code: 'cancelled', isCancellation: true }
    }
    const isDecision =
      (code === 'refused' && plan === 'refuse') ||
      (isLimited && !isCompensation) ||
      // The clock may have been set back since.
      (code === 'timeout' &&
        timeoutMs < Infinity &&
        (error.isUndetermined || atMs >= Number(begun?.atMs) + timeoutMs))
    assert.ok(isDecision, `${id} has failed without a decision: ${error.message}`)
    return { code }
  }

  #outcomeOfChild(step: Pending, { id, value, error }: End): Outcome {
    const child = this.#world.history.find(([, { parent }]) => parent?.step === step)?.[1]
    const outcome = child?.end?.outcome
    assert.ok(outcome, `${id} has ended before its child`)
    assert.deepEqual(error ? error.code : value, 'value' in outcome ? outcome.value : outcome.code)
    if ('value' in outcome) return outcome
    const hasObeyed = outcome.code === 'cancelled' && step.branch.mustThrow
    return hasObeyed ? { code: outcome.code, isCancellation: true } : { code: outcome.code }
  }

  #takeWait(step: Pending, { id, atMs, given }: End): void {
    const first = this.#nextWaits(atMs).find((each) => each.step === step)
    assert.ok(first, `it is not the turn of ${id}`)
    if (first.signal === undefined) return
    assert.equal(given, first.signal.value, `${id} has not got the oldest signal`)
    this.signals.splice(this.signals.indexOf(first.signal), 1)
  }

  /** The oldest signal that a step waits for, unless a sleep was due before it arrived. Sleeps may tie. */
  #nextWaits(nowMs: number): { step: Pending; signal?: Signal }[] {
    const begun = [...this.#round.pending].filter((step) => step.begun)
    const takerOf = ({ name }: Signal) =>
      begun.find((step) => step.type === 'signal' && step.name === name)
    const dueMsOf = ({ begun, node }: Pending) => Number(begun?.atMs) + Object(node).ms
    const sleeps = begun.filter((step) => step.type === 'sleep' && dueMsOf(step) <= nowMs)
    const dueMs = Math.min(...sleeps.map(dueMsOf))
    const signal = this.signals.find(takerOf)
    if (signal && signal.atMs <= dueMs) return [{ step: takerOf(signal) as Pending, signal }]
    return sleeps.filter((step) => dueMsOf(step) === dueMs).map((step) => ({ step }))
  }

  /** The new journal has replaced the entry with which the pause has ended. */
  #onCheckpoint(input: unknown, atMs: number): void {
    const [pause] = this.#round.pending
    if (pause?.name === PAUSE) this.#onEnd({ entry: 'end', id: `${pause.begun?.id}`, atMs })
    const { carried, view } = this.#round
    const rounds = this.program.rounds.slice(this.#rounds++)
    assert.deepEqual(input, { rounds, carried })
    this.#view = view ?? this.#view
    this.#refused = []
    this.#round = new Round(rounds[0] as Node, carried, rounds.length === 1)
    this.#world.mark('checkpoint')
  }
}
