/** Runs a user's async functions on virtual time, and turns what they throw into violations. */

import { ActorError } from '../../src/client/actors/error.ts'
import type { World } from '../engine/world/world.ts'
import { NonDeterministicCall, runGuarded } from './guards.ts'
import { describeThrown, userLine, withUserFrames } from './user-stack.ts'

const FAULT_ERRORS = ['undetermined', 'unavailable', 'overloaded']

export class Tasks {
  readonly #world: World
  readonly #unfinished = new Set<string>()
  #waits = 0
  #closed = false

  constructor(world: World) {
    this.#world = world
  }

  /** The names of the tasks that have not returned. */
  get unfinished(): readonly string[] {
    return [...this.#unfinished]
  }

  /** Whether no task waits for the simulation. An unfinished one can then never continue. */
  get isIdle(): boolean {
    return this.#waits === 0
  }

  /** `stage` names the violation if `run` throws. */
  start(stage: string, name: string, run: () => unknown): void {
    this.#unfinished.add(name)
    const task = async (): Promise<void> => {
      try {
        await run()
      } catch (error) {
        this.reportThrown(stage, name, error)
      }
      this.#unfinished.delete(name)
    }
    void this.sleep(0, 'start').then(() => this.guard(name, task))
  }

  guard<T>(name: string, run: () => T): T {
    const report = (message: string): void => this.#world.reportViolation('determinism', message)
    return runGuarded({ type: 'client', name, report }, run)
  }

  reportThrown(stage: string, name: string, error: unknown, details = ''): void {
    if (error instanceof NonDeterministicCall) return
    // The line is part of the name, so that shrinking keeps to the same assertion.
    const line = userLine(error)
    const hint =
      error instanceof ActorError && FAULT_ERRORS.includes(error.code)
        ? `\n  Faults make calls fail with the code "${error.code}", so the caller must handle it.`
        : ''
    this.#world.reportViolation(
      line === undefined ? stage : `${stage} (${line})`,
      withUserFrames(`${name} threw ${describeThrown(error)}${hint}`, error) + details,
    )
  }

  /** Returns a promise for the first value that `begin` passes to `resolve` from an event. */
  wait<T>(begin: (resolve: (value: T) => void) => void): Promise<T> {
    this.#waits++
    let isSettled = false
    return new Promise((resolve) =>
      begin((value) => {
        if (isSettled || this.#closed) return
        isSettled = true
        this.#waits--
        this.#world.microtasks.requestDrain()
        resolve(value)
      }),
    )
  }

  sleep(us: number, kind: string): Promise<void> {
    return this.wait((resolve) =>
      this.#world.scheduler.after(us, { node: '', kind: `task.${kind}` }, resolve),
    )
  }

  /** Abandons the unfinished tasks. */
  close(): void {
    this.#closed = true
  }
}
