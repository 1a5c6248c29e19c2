/**
 * How long a caller waits, as its deadline says: the answer, or why there is none, should come before. What the call
 * meets is written down from here on.
 */

import type { Call } from '../../rpc/grpc/service.ts'
import { parseTimeout } from '../../rpc/grpc/timeout.ts'
import type { AsyncFlareRouter } from '../flaredb/router/async-router.ts'
import { RequestTrace } from '../flaredb/router/request-trace.ts'
import { ROUTES_WANTED } from './formats/routes.ts'

/** For the way back. */
const SPARE_MS = 100

export function within(flare: AsyncFlareRouter, call: Call): AsyncFlareRouter {
  const story = new RequestTrace(call.fields[ROUTES_WANTED] !== undefined)
  call.story = story
  const given = call.fields['grpc-timeout']
  const timeoutMs = given === undefined ? undefined : parseTimeout(given)
  const leftMs = timeoutMs === undefined ? undefined : Math.max(timeoutMs - SPARE_MS, timeoutMs / 2)
  return flare.within(leftMs ?? Number.POSITIVE_INFINITY, story)
}
