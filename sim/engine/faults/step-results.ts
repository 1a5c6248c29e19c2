/** Tracks which steps of a timeline took effect, and why the others did not. */

import type { Violation } from '../report.ts'
import { DURATION } from './fields.ts'
import type { Step } from './schedule.ts'

/** Names a step by its line if it comes from a file, or else by its time. */
export function describeStep({ location, fault, atUs, on }: Step): string {
  if (location !== undefined) return `${location}: ${fault.kind}`
  return `${fault.kind} ${on ? `on ${on.mark}` : `at ${DURATION.format(atUs)}`}`
}

/** A step counts as effective if it was for one of its nodes, or in one of its repetitions. */
export class StepResults {
  readonly #effective = new Set<Step | string>()
  readonly #reasons = new Map<Step | string, string>()

  tookEffect(step: Step): void {
    this.#effective.add(keyOf(step))
  }

  skipped(step: Step, reason: string): void {
    this.#reasons.set(keyOf(step), reason)
  }

  violations(timeline: readonly Step[], marks: Readonly<Record<string, number>>): Violation[] {
    const steps = new Map(timeline.map((step) => [keyOf(step), step]))
    return [...steps]
      .filter(([key]) => !this.#effective.has(key))
      .map(([key, step]) => {
        const reason = this.#reasons.get(key) ?? whyNotFired(step, marks)
        return {
          invariant: 'expect.step',
          message: `${describeStep(step)} had no effect: ${reason}`,
        }
      })
  }
}

/** Two steps of different kinds can share a line. */
const keyOf = (step: Step): Step | string => (step.location ? describeStep(step) : step)

function whyNotFired({ on }: Step, marks: Readonly<Record<string, number>>): string {
  const reached = on && (marks[on.mark] ?? 0)
  if (on === undefined || reached === undefined || reached >= on.occurrence)
    return 'the workload had ended'
  return `it waits for occurrence ${on.occurrence} of ${on.mark}, and the run reached ${reached}`
}
