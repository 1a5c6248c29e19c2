/** Checks of a schedule file that involve more than one key. */

import { suggest } from './fields.ts'
import { nodeNames, ROLES } from './schedule.ts'
import type { WrittenSchedule } from './schema.ts'

export interface Problem {
  /** The keys in the file. */
  readonly path: readonly PropertyKey[]
  readonly message: string
}

export function findProblems({ cluster, timeline }: WrittenSchedule): Problem[] {
  const valid: readonly string[] = [...ROLES, ...nodeNames(cluster)]
  return timeline.flatMap(({ fault }, i) =>
    ('node' in fault ? [fault.node].flat() : [])
      .filter((name) => !valid.includes(name))
      .map((name) => ({
        path: ['timeline', i, fault.kind, 'node'],
        message: `unknown node ${name}; ${suggest(name, valid)}`,
      })),
  )
}
