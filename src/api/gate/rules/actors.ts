/** Authorization rules for users' actors. The resource is `actor/KIND/KEY`. */

import { ActorsDefinition } from '../../../rpc/proto/plasma/v1/actors.ts'
import { AUTHENTICATED, type Rule, rulesFor } from './rule.ts'

const ACTOR = 'actor'
const READ = 'actor:durable:read'

/** Conditions see the handler as `resource.attribute.handler`. */
const callRule =
  (action: string): Rule<{ kind: string; key: string; handler: string }> =>
  ({ kind, key, handler }) => [
    { action, resource: { kind: ACTOR, id: `${kind}/${key}`, attributes: { handler } } },
  ]

export const ACTOR_RULES = rulesFor(ActorsDefinition, {
  openSession: AUTHENTICATED,
  call: callRule('actor:durable:call'),
  callLocal: callRule('actor:local:call'),
  inspect: ({ kind, key }) => [{ action: READ, resource: { kind: ACTOR, id: `${kind}/${key}` } }],
  // All IDs that start with `KIND/`, because `0` follows `/`.
  list: ({ kind }) => [
    { action: READ, resource: { kind: ACTOR, id: `${kind}/`, end: `${kind}0` } },
  ],
  listKinds: AUTHENTICATED,
})
