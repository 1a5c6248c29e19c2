/** Adapts users' node-local actors to the runtime, so that their mistakes fail only their own calls. */

import { strictJson } from '../../base/json.ts'
import type { RunUserCode } from '../../core/durable/types.ts'
import {
  type Actor,
  type ActorDefinition,
  type Caller,
  handleAll,
  type OnDemand,
  type Protocol,
} from '../../runtime/index.ts'
import { checkedCopy, LocalContext } from './local-context.ts'

/** For a definition with neither `keys` nor `onDemand`. Memory is such an actor's state, so it stays. */
const ON_DEMAND: OnDemand = { maxInstances: 10_000 }

export function defineLocalActors(
  definitions: readonly ActorDefinition[],
  runUserCode: RunUserCode = (_, run) => run(),
): ActorDefinition[] {
  const protocols = new Map(definitions.map(({ kind, protocol }) => [kind, protocol]))
  return definitions.map((definition) => ({
    ...(definition.keys.length === 0 && { onDemand: ON_DEMAND }),
    ...definition,
    threads: 'user',
    userDefined: true,
    create(parent) {
      const { kind, key } = parent.self
      const run = <T>(handler: string, code: () => T): T =>
        runUserCode({ kind, key, handler }, () => synchronous(handler, code()))
      const context = new LocalContext(parent, protocols, run)
      const actor = run('(create)', () => definition.create(context))
      if (actor?.handlers === undefined) throw new TypeError('create must return { handlers }')
      return adapt(actor, definition.protocol, parent.self.node, run)
    },
  }))
}

function synchronous<T>(handler: string, result: T): T {
  if (result instanceof Promise) throw new TypeError(`${handler} must not be async`)
  return result
}

function adapt(
  actor: Actor<Protocol>,
  protocol: Protocol,
  node: string,
  run: <T>(handler: string, code: () => T) => T,
): Actor<Protocol> {
  return {
    handlers: handleAll(protocol, (message, sender) => {
      const definition = protocol[message.kind]
      const from =
        definition?.type === 'request'
          ? checkedCaller(sender as Caller<unknown, unknown>, definition, node)
          : sender
      run(message.kind, () => {
        const handler = actor.handlers[message.kind]
        if (handler === undefined) throw new TypeError(`there is no handler for ${message.kind}`)
        return handler(message, from)
      })
    }),
    onOverflow: (kind, senders) => run('(overflow)', () => actor.onOverflow?.(kind, senders)),
    inspect() {
      if (actor.inspect === undefined) return {}
      try {
        return run('(inspect)', () => JSON.parse(strictJson(actor.inspect?.() ?? {}, 'the result')))
      } catch (error) {
        return { error: String(error) }
      }
    },
  }
}

function checkedCaller(
  caller: Caller<unknown, unknown>,
  { reply, error }: Extract<Protocol[string], { type: 'request' }>,
  node: string,
): Caller<unknown, unknown> {
  const { address } = caller
  const isRemote = address.node !== node
  return {
    address,
    reply: (value) => caller.reply(checkedCopy(reply, value, 'the reply', isRemote)),
    replyNow: (value) => caller.replyNow(checkedCopy(reply, value, 'the reply', isRemote)),
    reject: (value) => caller.reject(checkedCopy(error, value, 'the error', isRemote)),
    rejectNow: (value) => caller.rejectNow(checkedCopy(error, value, 'the error', isRemote)),
  }
}
