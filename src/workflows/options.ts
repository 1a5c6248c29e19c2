/** Checks the options of a definition. Node runs TypeScript without checking its types. */

import type { z } from 'plasma-cluster/actors'

/** The longest delay of a timer: 100 years. */
export const MAX_DELAY_MS = 100 * 365 * 24 * 60 * 60 * 1000

/** Throws a `TypeError` that begins with `subject`. */
export function checkOptions(subject: string, schema: z.ZodType, options: unknown): void {
  const [issue] = schema.safeParse(options).error?.issues ?? []
  if (issue !== undefined)
    throw new TypeError([subject, issue.path.join('.'), issue.message].filter(Boolean).join(': '))
}
