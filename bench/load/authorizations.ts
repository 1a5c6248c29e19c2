/** Questions to IAM over gRPC, one or many in a call, about a tenants' policy: every answer is compared with the right one. */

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
  /** False: the server only answers, and knows no policy. */
  readonly judged: boolean
  readonly tenants: number
  /** Questions in a call; 0: not a batch. */
  readonly size: number
  /** Shown with every call. */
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
      if (answers.length !== questions.length) return `${answers.length} answers`
      const wrong = answers.findIndex(({ allowed }, i) => allowed !== questions[i]?.allowed)
      return wrong < 0 ? undefined : `a wrong answer: ${JSON.stringify(questions[wrong])}`
    },
  }
}

/** What is believed of a request's circumstances is not asked here: nothing in this policy hangs on them. */
const requestOf = ({ asked }: Question): AuthorizeRequest => ({
  ...authorizeRequest(asked),
  context: undefined,
  consistency: undefined,
})
