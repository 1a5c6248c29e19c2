/**
 * Workload of single or batched Authorize calls on the tenant policy. Every decision is verified.
 */

import { authorizeRequest } from '../../src/client/iam/convert.ts'
import {
  AuthorizeRequest,
  AuthorizeResponse,
  BatchAuthorizeRequest,
  BatchAuthorizeResponse,
} from '../../src/rpc/proto/iam/v1/iam.ts'
import { generateRequests, type Sample } from '../iam/tenants.ts'
import { headerBlock } from './http2-client.ts'
import type { Load } from './loads.ts'
import { Template } from './template.ts'

export interface AuthorizationSpec {
  readonly kind: 'authorize'
  /** False for the baseline server, whose responses are not verified. */
  readonly verified: boolean
  readonly tenants: number
  /** Requests per batch, or 0 for single calls. */
  readonly size: number
  /** Bearer token for every call. */
  readonly token: string
}

const CALLS = 500

export function authorizations({ verified, tenants, size, token }: AuthorizationSpec): Load {
  const all = generateRequests({ tenants, conditions: false }, CALLS * Math.max(1, size))
  const method = size === 0 ? 'Authorize' : 'BatchAuthorize'
  const head = headerBlock(`/iam.v1.IamAuthz/${method}`, token)
  const calls = Array.from({ length: CALLS }, (_, i) => {
    const samples = size === 0 ? [all[i] as Sample] : all.slice(i * size, (i + 1) * size)
    const requests = samples.map(requestOf)
    const message =
      size === 0
        ? AuthorizeRequest.encode(requests[0] as AuthorizeRequest)
        : BatchAuthorizeRequest.encode({ requests, consistency: undefined })
    return { frame: new Template(message.finish()).fill([]), questions: samples }
  })
  const callOf = (operation: number) => calls[operation % CALLS] as (typeof calls)[number]
  return {
    wantsBody: true,
    begin: (operation) => ({ head, frame: callOf(operation).frame }),
    onResponse(operation, { body }) {
      if (!verified) return undefined
      const { questions: samples } = callOf(operation)
      const responses =
        size === 0
          ? [AuthorizeResponse.decode(body)]
          : BatchAuthorizeResponse.decode(body).responses
      if (responses.length !== samples.length)
        return `unexpected batch of ${responses.length} responses`
      const wrong = responses.findIndex(({ allowed }, i) => allowed !== samples[i]?.allowed)
      return wrong < 0 ? undefined : `wrong decision for ${JSON.stringify(samples[wrong])}`
    },
  }
}

/** Omits the request context, which this policy does not use. */
const requestOf = ({ request }: Sample): AuthorizeRequest => ({
  ...authorizeRequest(request),
  context: undefined,
  consistency: undefined,
})
