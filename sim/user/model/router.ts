/** What a socket's session needs of a `DurableRouter`, on the model. */

import type { Attachment, OnPush } from '../../../src/api/durable/attachments.ts'
import { GuardedSubscription } from '../../../src/api/durable/guarded-subscription.ts'
import { problem } from '../../../src/api/durable/outcome.ts'
import { checkAttachment } from '../../../src/api/durable/router.ts'
import type { Subscription } from '../../../src/api/durable/subscriptions.ts'
import type { AttachmentRequest } from '../../../src/core/durable/attachments.ts'
import { checkProjectKey, permissionOf } from '../../../src/core/durable/iam.ts'
import { checkKind } from '../../../src/core/durable/keys.ts'
import type { SubscribeRequest } from '../../../src/core/durable/types.ts'
import { CALL_MS, type Endpoint } from '../browser/services.ts'
import { type ModelConnection, ModelTransport } from './transport.ts'

export function modelRouter(connection: ModelConnection): Endpoint['router'] {
  const transport = new ModelTransport(connection)
  const definitionOf = (kind: string) => connection.kinds.find((each) => each.kind === kind)
  const open = (request: AttachmentRequest, onPush: OnPush): Attachment => {
    const definition = definitionOf(request.actor.kind)
    const permission = definition && permissionOf(definition, request.name)
    const access = permission === undefined ? undefined : { permission, lacksProject: false }
    return connection.model.attach({ ...request, access }, onPush)
  }
  return {
    timeoutMs: CALL_MS,
    openSession: (done) => void transport.openSession().then(done as never),
    within: () => ({ call: (call, done) => void transport.call(call).then(done as never) }),
    subscribe(request, done) {
      const { kind, key, user } = request
      const events = subscriptionOf(transport, request)
      const guard = { actor: { kind, key }, type: 'subscribe', name: '', input: '', user } as const
      const value = user ? new GuardedSubscription(events, (onPush) => open(guard, onPush)) : events
      done({ ok: true, value })
    },
    attach(request, onPush, done) {
      const { kind, key } = request.actor
      const error =
        checkProjectKey(definitionOf(kind), key) ?? checkKind(kind) ?? checkAttachment(request)
      done(error ? problem('invalid', error) : { ok: true, value: open(request, onPush) })
    },
  }
}

function subscriptionOf(transport: ModelTransport, request: SubscribeRequest): Subscription {
  const closing = new AbortController()
  const pages = transport.subscribe(request, closing.signal)
  return {
    read: (done) => void pages.next().then(({ value }) => value && done(value as never)),
    close: () => closing.abort(),
  }
}
