/**
 * Subscription requests to a group still take effect after its full system lane has dropped them.
 */

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { groupActor } from '../../../../src/actors/chainfire/group/protocol.ts'
import { leaseExpirerActor } from '../../../../src/actors/chainfire/lease-expirer/protocol.ts'
import { watchHubActor } from '../../../../src/actors/chainfire/watch-hub/protocol.ts'
import { type ActorDefinition, type Context, handleAll } from '../../../../src/runtime/index.ts'
import { CHAINFIRE, InlineCluster } from '../../../support/inline-cluster.ts'

const EXPIRER = leaseExpirerActor.kind
const HUB = watchHubActor.kind
const OVERFLOW_AT_MS = 5000
/** More than the system lane holds. */
const FLOOD_REQUESTS = 1100

const EXPECTED = {
  'sync-leases': [`${EXPIRER} load`, `${EXPIRER} leadership`],
  'sync-watch': [`${HUB} applied`],
  'subscribe-leadership': [`${EXPIRER} leadership`],
}
type Kind = keyof typeof EXPECTED

function sendToFullLane(context: Context, kind: Kind): void {
  const group = groupActor.ref(context.self.node, CHAINFIRE)
  for (let i = 0; i < FLOOD_REQUESTS; i++) {
    context.ask(group, { kind: 'status' }, { timeoutMs: 1000 }, () => {})
  }
  if (kind === 'subscribe-leadership') {
    const subscriber = leaseExpirerActor.ref(context.self.node, CHAINFIRE)
    context.sendNow(group, { kind, subscriber })
  } else context.sendNow(group, { kind })
}

for (const kind of Object.keys(EXPECTED) as Kind[]) {
  test(`a dropped ${kind} message still takes effect`, async () => {
    const received: string[] = []
    const wrapActor = (definition: ActorDefinition): ActorDefinition => ({
      ...definition,
      create(context) {
        const actor = definition.create(context)
        if (definition.kind === EXPIRER && context.self.key === CHAINFIRE) {
          context.createTimer(() => sendToFullLane(context, kind)).start(OVERFLOW_AT_MS)
        }
        return {
          handlers: handleAll(definition.protocol, (message, sender) => {
            if (definition.kind === EXPIRER || definition.kind === HUB) {
              received.push(`${definition.kind} ${message.kind}`)
            }
            actor.handlers[message.kind]?.(message, sender)
          }),
          onOverflow(dropped, senders) {
            received.push(`overflow ${String(dropped)}`)
            actor.onOverflow?.(dropped, senders)
          },
        }
      },
    })
    const cluster = new InlineCluster({ nodes: 1, wrapActor })
    await cluster.world.advance(OVERFLOW_AT_MS - 1000)
    received.length = 0
    await cluster.world.advance(2000)
    assert.deepEqual(received, [`overflow ${kind}`, ...EXPECTED[kind]])
  })
}
