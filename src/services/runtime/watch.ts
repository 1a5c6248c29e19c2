/** Follows the result of a query on this node's replica of a replicated actor. */

import { setTimeout as sleep } from 'node:timers/promises'
import type { Address } from '../../actors/runtime-actors/protocol.ts'
import { replicaProtocol, WATCH_WAIT_MS } from '../../actors/runtime-actors/replicated/protocol.ts'
import type { Wire } from '../../actors/runtime-actors/wire.ts'
import { type Bytes, equalBytes } from '../../base/bytes.ts'
import { NodeError } from '../../node/error.ts'
import { declareActor } from '../../runtime/index.ts'
import type { EmbeddedNode } from './embedded.ts'
import { membersOf } from './members.ts'
import { checkOptions } from './options.ts'
import { askUntilStopped } from './requests.ts'
import type { WatchOptions } from './types.ts'

/** The pause after the replica has failed to answer, for example while it restarts. */
const RETRY_MS = 100

/** See `RuntimeNode.watch`. Throws a `TypeError` at once if an argument is invalid. */
export function watchQuery(
  embedded: EmbeddedNode,
  wire: Wire,
  to: Address,
  query: { readonly kind: string },
  options: WatchOptions = {},
): AsyncIterable<unknown> {
  checkOptions('watch', options)
  const [ref, { kind, fields }] = wire.request(to, query)
  const wireKind = wire.kindAt(to)
  const { definition } = wireKind
  if (definition.runtimeActor !== 'replicated' || definition.queries?.[kind] === undefined)
    throw new TypeError(
      `only a query of a replicated actor can be watched, and ${kind} of ${to.kind} is none`,
    )
  const replica = declareActor(ref.kind, replicaProtocol).ref(ref.node, ref.key)
  const names = () => membersOf(embedded).map(({ name }) => name)
  // If this node itself is removed, it stops, and `stopped` gives the reason.
  const isMember = () => ref.node === embedded.latest.spec.tree.node || names().includes(ref.node)

  const isLinked = () => embedded.running?.shards.external.isConnected(ref.node) === true

  async function* results(): AsyncGenerator<unknown> {
    const signal = AbortSignal.any([embedded.ending.signal, options.signal ?? []].flat())
    let last: { readonly index: number; readonly reply: Bytes } | undefined
    while (!signal.aborted) {
      if (!isMember())
        throw new NodeError(
          `cannot watch ${ref.kind} on ${ref.node}, which is not a member of the cluster; use one of ${names().join(', ')}`,
        )
      const request = {
        kind: ':watch',
        afterIndex: last?.index ?? 0,
        query: kind,
        fields: fields.bytes,
      } as const
      // A node that is removed or has restarted does not answer, so the request would wait for its
      // whole timeout.
      const lost = new AbortController()
      const onChange = () => (isMember() && isLinked()) || lost.abort()
      embedded.on('change', onChange)
      const ended = AbortSignal.any([signal, lost.signal])
      const result = await askUntilStopped(embedded, replica, request, WATCH_WAIT_MS + 1000, ended)
      embedded.off('change', onChange)
      if (result?.ok === false && result.reason === 'rejected' && result.error.reason === 'failed')
        throw new Error(result.error.message)
      if (!result?.ok) await sleep(RETRY_MS, undefined, { signal }).catch(() => {})
      else if (result.value !== undefined) {
        const isNew = last === undefined || !equalBytes(last.reply, result.value.reply)
        last = result.value
        if (isNew) yield wireKind.replyOf(kind).open(last.reply)
      }
    }
  }

  return results()
}
