/**
 * Wraps the methods of a handler's context that Plasma 0.4.0 lacks. This library is bundled with users' code, so during
 * an upgrade it can run on such a node. These methods only report, so the library can do without them there.
 */

import type { DurableContext, QueryContext } from 'plasma-cluster/actors'

export const count = (context: Partial<Pick<DurableContext, 'count'>>, name: string, amount = 1) =>
  context.count?.(name, amount)

export const attemptsOf = (context: Partial<Pick<QueryContext, 'attemptsOf'>>, task: number) =>
  context.attemptsOf?.(task)
