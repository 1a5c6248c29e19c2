/** The actor through which a job asks its node's main thread whether its author may make some calls. */

import { count, list, optional, struct, text } from '../../../base/schema.ts'
import { MAX_JOB_BATCH } from '../../../core/durable/bulk.ts'
import { MAX_ACTOR_KEY_BYTES, MAX_PRINCIPAL_BYTES } from '../../../core/durable/limits.ts'
import { errorSchema, inputSchema, nameSchema } from '../../../core/durable/record.ts'
import { type Caller, declareActor, defineActor, message, request } from '../../../runtime/index.ts'
import type { NodeActorDeps } from '../../options.ts'

const MAX_WAITING = 64

const call = struct({ kind: nameSchema, key: text(MAX_ACTOR_KEY_BYTES), handler: nameSchema })
/** As `authorizeJobCalls` returns them. */
const denials = optional(list(errorSchema, MAX_JOB_BATCH))

export const jobGateActor = declareActor('plasma-job-gate', {
  authorize: request(
    {
      author: text(MAX_PRINCIPAL_BYTES),
      credential: inputSchema,
      calls: list(call, MAX_JOB_BATCH),
    },
    { reply: denials },
  ),
  /** Comes from `NodeActorDeps.authorizeJob`. */
  decided: message({ token: count, denials }),
})

export const defineJobGate = (deps: NodeActorDeps) =>
  defineActor({
    ...jobGateActor,
    placement: 'main',
    keys: [''],
    create(context) {
      const callers = new Map<number, Caller<readonly string[] | undefined, never>>()
      // A decision for this actor's predecessor must not answer another request.
      let lastToken = context.random(2 ** 26) * 2 ** 26
      return {
        handlers: {
          authorize(calls, caller) {
            if (callers.size >= MAX_WAITING) return caller.replyNow(undefined)
            callers.set(++lastToken, caller)
            deps.authorizeJob?.(calls, lastToken)
          },
          decided({ token, denials }) {
            callers.get(token)?.replyNow(denials)
            callers.delete(token)
          },
        },
      }
    },
  })
