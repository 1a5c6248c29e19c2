/** The built-in kind of jobs, for one user thread. */

import { defineJob } from '../../actors/durable/bulk/job.ts'
import type { DurableActor } from '../../actors/durable/definition.ts'
import { RoutedRepairs } from '../../api/durable/repairs.ts'
import { DurableRouter } from '../../api/durable/router.ts'
import { must } from '../../base/assert.ts'
import type { NodeName } from '../../base/ids.ts'
import type { ExternalCaller } from '../../runtime/index.ts'
import { manifestOf } from './manifest.ts'

const TIMEOUT_MS = 15_000

export function jobKind(
  node: NodeName,
  actors: readonly DurableActor[],
  external: () => ExternalCaller | undefined,
): DurableActor {
  const kinds = actors.map(manifestOf)
  let router: DurableRouter | undefined
  const routerOf = (): DurableRouter =>
    (router ??= DurableRouter.create(must(external(), 'a job runs in a thread that is ready'), {
      node,
      kinds,
      timeoutMs: TIMEOUT_MS,
    }))
  return defineJob(new RoutedRepairs(routerOf, new Map(kinds.map((each) => [each.kind, each]))))
}
