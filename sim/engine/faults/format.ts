/** Writes schedule files. */

import { Document, isMap, isSeq, visit } from 'yaml'
import type { Schedule, Step } from './schedule.ts'
import { FORMAT, scheduleSchema, type WrittenStep } from './schema.ts'

/**
 * Returns YAML that `parseSchedule` reads back as the same schedule. Defaults are omitted. Throws if
 * a value is out of the format's bounds.
 */
export function formatSchedule(schedule: Schedule): string {
  const timeline = schedule.timeline.map(toWritten)
  const values = scheduleSchema.encode({ ...schedule, format: FORMAT, timeline })
  const document = new Document(values, { aliasDuplicateObjects: false })
  visit(document, {
    // One line for each section, clock and step.
    Pair(_, { key, value }) {
      const isLong = ['clocks', 'timeline'].includes(String(key))
      if (!isMap(value) && !isSeq(value)) return
      value.flow = !isLong
      if (isSeq(value)) for (const item of value.items) if (isMap(item)) item.flow = true
    },
  })
  return document.toString({ lineWidth: 0 })
}

function toWritten({ atUs, on, forUs, fault }: Step): WrittenStep {
  if (on === undefined) return { atUs, forUs, fault }
  return { on, ...(atUs > 0 && { afterUs: atUs }), forUs, fault }
}
