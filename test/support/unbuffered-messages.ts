/** Records which messages actors send without waiting for the disk. */

import {
  type ActorDefinition,
  type Address,
  type Context,
  handleAll,
  type Protocol,
  shardOfKey,
} from '../../src/runtime/index.ts'
import type { Message } from '../../src/runtime/protocol.ts'

const EACH_SHARD = new Set(['failure-detector', 'clock', 'watch-server', 'region-supervisor'])
const MAIN = new Set(['store', 'snapshot-limiter'])
const EXTERNAL = new Set(['external', 'watch-client'])

function shardOf({ kind, key }: Address, workers: number): number | undefined {
  if (EXTERNAL.has(kind)) return undefined
  if (MAIN.has(kind)) return 0
  return EACH_SHARD.has(kind) ? Number(key) : shardOfKey(key, workers)
}

/** Wraps an object so that `spy` sees every method call. */
function spyOn<T extends object>(target: T, spy: (method: unknown, args: unknown[]) => void): T {
  return new Proxy(target, {
    get(_, property) {
      const value: unknown = Reflect.get(target, property, target)
      if (typeof value !== 'function') return value
      return (...args: unknown[]) => {
        spy(property, args)
        return value.apply(target, args)
      }
    },
  })
}

/**
 * Adds to `seen` each message that leaves the shard without waiting for the disk: `raft:<type>` for
 * Raft messages, `<receiver>:<kind>` for others, and `reply:<kind>` for replies. Rejections imply
 * no durability, so they are not recorded.
 */
export function recordUnbuffered(seen: Set<string>, workers: number) {
  return (definition: ActorDefinition): ActorDefinition => ({
    ...definition,
    create(context: Context<Protocol>) {
      const record = (to: Address, name: string): void => {
        const { self } = context
        if (to.node !== self.node || shardOf(to, workers) !== shardOf(self, workers)) seen.add(name)
      }
      const actor = definition.create(
        spyOn(context, (method, args) => {
          const [to, message, options] = args as [Address, Message, { now?: boolean }?]
          if (method !== 'sendNow' && !(method === 'ask' && options?.now)) return
          const raft =
            message.kind === 'raft' && (message as Message & { message: Message }).message
          record(to, raft ? `raft:${raft.kind}` : `${to.kind}:${message.kind}`)
        }),
      )
      const handlers = handleAll(definition.protocol, (message, sender) => {
        const caller = sender as { address: Address }
        const spied = spyOn(caller, (method) => {
          if (method === 'replyNow') record(caller.address, `reply:${message.kind}`)
        })
        actor.handlers[message.kind]?.(message, 'address' in caller ? spied : sender)
      })
      return {
        handlers,
        onOverflow: (kind, senders) => actor.onOverflow?.(kind, senders),
        inspect: () => actor.inspect?.() ?? {},
      }
    },
  })
}
