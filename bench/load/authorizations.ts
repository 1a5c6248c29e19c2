/**
 * Workload of single or batched Authorize calls on the tenant policy. Every decision is verified.
 */

import { authorizeRequest } from '../../src/client/iam/convert.ts'
import {
  AuthorizeRequest,
  AuthorizeResponse,
  BatchAuthorizeRequest,
  BatchAuthorizeResponse,
} from '../../src/wire/proto/iam/v1/iam.ts'
import { type Question, questionsOf } from '../iam/tenants.ts'
import { headerBlock } from './http2-client.ts'
import type { Load } from './loads.ts'
import { Template } from './template.ts'

export interface AuthorizationSpec {
  readonly kind: 'authorize'
  /** False for the baseline server, whose responses are not verified. */
  readonly judged: boolean
  readonly tenants: number
  /** Requests per batch, or 0 for single calls. */
  readonly size: number
  /** Bearer token for every call. */
  readonly token: string
}

const CALLS = 500

export function authorizations({ judged, tenants, size, token }: AuthorizationSpec): Load {
  const all = questionsOf({ tenants, conditions: false }, CALLS * Math.max(1, size))
  const method = size === 0 ? 'Authorize' : 'BatchAuthorize'
  const head = headerBlock(`/iam.v1.IamAuthz/${method}`, token)
  const calls = Array.from({ length: CALLS }, (_, i) => {
    const questions = size === 0 ? [all[i] as Question] : all.slice(i * size, (i + 1) * size)
    const requests = questions.map(requestOf)
    const message =
      size === 0
        ? AuthorizeRequest.encode(requests[0] as AuthorizeRequest)
        : BatchAuthorizeRequest.encode({ requests, consistency: undefined })
    return { frame: new Template(message.finish()).fill([]), questions }
  })
  const callOf = (operation: number) => calls[operation % CALLS] as (typeof calls)[number]
  return {
    wantsBody: true,
    begin: (operation) => ({ head, frame: callOf(operation).frame }),
    goOn(operation, { body }) {
      if (!judged) return undefined
      const { questions } = callOf(operation)
      const answers =
        size === 0
          ? [AuthorizeResponse.decode(body)]
          : BatchAuthorizeResponse.decode(body).responses
      if (answers.length !== questions.length) return `unexpected batch of ${answers.length} responses`
      const wrong = answers.findIndex(({ allowed }, i) => allowed !== questions[i]?.allowed)
      return wrong < 0 ? undefined : `wrong decision for ${JSON.stringify(questions[wrong])}`
    },
  }
}

/** Omits the request context, which this policy does not use. */
const requestOf = ({ asked }: Question): AuthorizeRequest => ({
  ...authorizeRequest(asked),
  context: undefined,
  consistency: undefined,
})
