/** Parses schedule files. Errors list every problem with its line and, where possible, a fix. */

import type { z } from 'zod'
import { readDocument } from '../../../src/node/config/document.ts'
import { ConfigError } from '../../../src/node/config/problem.ts'
import { findProblems, type Problem } from './rules.ts'
import type { Schedule, Step } from './schedule.ts'
import { scheduleSchema, type WrittenStep } from './schema.ts'

export { ConfigError as ScheduleError }

/** `file` is used in messages only. Throws `ScheduleError`. */
export function parseSchedule(file: string, text: string): Schedule {
  const { values, locate } = readDocument(file, text)
  const parsed = scheduleSchema.safeParse(values, { reportInput: true })
  const problems = parsed.success
    ? findProblems(parsed.data)
    : parsed.error.issues.flatMap(toProblems)
  if (!parsed.success || problems.length > 0) {
    throw new ConfigError(
      problems.map(({ path, message }) => ({
        location: locate(path),
        path: path.join('.'),
        message,
      })),
    )
  }
  const { format: _, timeline, ...schedule } = parsed.data
  const steps = timeline.flatMap((written, i) => {
    const location = schedule.expect.allSteps && { location: locate(['timeline', i]) }
    return expand(written).map((step) => ({ ...step, ...location }))
  })
  return { ...schedule, timeline: steps }
}

function toProblems(issue: z.core.$ZodIssue): Problem[] {
  const { path, message, input } = issue
  if (issue.code === 'unrecognized_keys') {
    const messages = message.split('\n')
    return issue.keys.map((key, i) => ({ path: [...path, key], message: messages[i] ?? message }))
  }
  if (input === undefined) return [{ path, message: 'is missing' }]
  if (typeof input === 'object') return [{ path, message }]
  const written = JSON.stringify(input)
  const isChoice = issue.code === 'invalid_value'
  return [{ path, message: isChoice ? `${written} ${message}` : `${message}, not ${written}` }]
}

function expand({ atUs, everyUs, untilUs, on, afterUs, forUs, fault }: WrittenStep): Step[] {
  if (on !== undefined) return [{ atUs: afterUs ?? 0, on, forUs, fault }]
  if (everyUs === undefined) return [{ atUs: atUs ?? 0, forUs, fault }]
  const steps: Step[] = []
  for (let us = atUs ?? everyUs; us <= (untilUs ?? 0); us += everyUs) {
    steps.push({ atUs: us, forUs, fault })
  }
  return steps
}
