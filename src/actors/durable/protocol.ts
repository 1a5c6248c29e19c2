/**
 * The protocol of a durable host, which runs the durable actors of one region on its leader. Its key is
 * the region ID. Callers address the region, which checks its leadership and epoch and passes the
 * requests on.
 */

import {
  bool,
  count,
  list,
  oneOf,
  optional,
  type Schema,
  struct,
  text,
  union,
} from '../../base/schema.ts'
import type { CallOutcome } from '../../core/durable/apply.ts'
import { MAX_PERMISSION_LENGTH, type RoutedCall } from '../../core/durable/iam.ts'
import {
  MAX_CALLS_PER_REQUEST,
  MAX_DELIVERIES_PER_REQUEST,
  MAX_MESSAGES_PER_DELIVERY,
  MAX_REPLY_BYTES,
} from '../../core/durable/limits.ts'
import type { Delivery } from '../../core/durable/outbox.ts'
import { actorIdSchema, errorSchema, inputSchema, nameSchema } from '../../core/durable/record.ts'
import type { ActorErrorCode } from '../../core/durable/types.ts'
import { epoch, timestampSchema as timestamp, writeError } from '../../core/flaredb/region/types.ts'
import { declareActor, message, request } from '../../runtime/index.ts'

const call = struct<RoutedCall>({
  actor: actorIdSchema,
  handler: nameSchema,
  input: inputSchema,
  id: struct({ session: timestamp, sequence: count, ackedBelow: count }),
  access: optional(struct({ permission: text(MAX_PERMISSION_LENGTH), lacksProject: bool })),
})

const errorCode: Schema<ActorErrorCode> = oneOf(
  'overloaded',
  'not-found',
  'invalid',
  'incompatible',
  'session-expired',
)

const callOutcome: Schema<CallOutcome> = union('type', {
  returned: struct({ reply: text(MAX_REPLY_BYTES) }),
  threw: struct({ name: nameSchema, message: errorSchema }),
  rejected: struct({ code: errorCode, text: errorSchema }),
})

const delivery = struct<Delivery>({
  from: actorIdSchema,
  to: actorIdSchema,
  messages: list(
    struct({ sequence: count, handler: nameSchema, input: inputSchema }),
    MAX_MESSAGES_PER_DELIVERY,
  ),
})

/** Both are idempotent, and are answered once their effects are committed. */
export const durableRequests = {
  /** The reply has one outcome for each call. */
  'call-actors': request(
    { epoch, calls: list(call, MAX_CALLS_PER_REQUEST) },
    { reply: list(callOutcome, MAX_CALLS_PER_REQUEST), error: writeError },
  ),
  /** The reply has, for each delivery, the last sequence number that its receiver has applied. */
  'deliver-messages': request(
    { epoch, deliveries: list(delivery, MAX_DELIVERIES_PER_REQUEST) },
    { reply: list(count, MAX_DELIVERIES_PER_REQUEST), error: writeError },
  ),
}
export type DurableRequests = typeof durableRequests

const hostProtocol = {
  ...durableRequests,
  /** From the region, which is about to stop the host: fails the pending requests. */
  close: message({}, { lane: 'system' }),
}
export type HostProtocol = typeof hostProtocol

export const hostActor = declareActor('durable-host', hostProtocol)
