/**
 * Gives every thread the list of the node's links that are up. The links belong to the main thread, but the membership
 * actor, which reports them to surveys of fault tolerance, may run on a worker.
 */

import { BroadcastChannel } from 'node:worker_threads'
import type { PeerLink } from '../../core/membership/indirect-links.ts'
import type { LinkPeer, Links } from '../../net/link.ts'
import type { NodeSpec } from '../spec.ts'

export interface LinkAccess {
  peerLinks(): readonly PeerLink[]
}

type Spec = Pick<NodeSpec, 'storeDirectory'>

/** Serves the workers until the process exits. Call `publish` whenever a link has gone up or down. Main thread only. */
export function shareLinks(spec: Spec, links: Pick<Links, 'peers'>) {
  const channel = open(spec)
  const peerLinks = () => links.peers().flatMap((peer) => (peer.connected ? describe(peer) : []))
  const publish = (): void => channel.postMessage(peerLinks())
  channel.onmessage = publish
  channel.unref()
  return { peerLinks, publish }
}

/** For a worker thread. */
export function followLinks(spec: Spec): LinkAccess {
  const channel = open(spec)
  let current: readonly PeerLink[] = []
  channel.onmessage = (event) => {
    const { data } = event as MessageEvent
    if (data !== 'ask') current = data as PeerLink[]
  }
  channel.unref()
  // Links may have come up before this thread started.
  channel.postMessage('ask')
  return { peerLinks: () => current }
}

const describe = ({ name, path, transport }: LinkPeer): PeerLink => ({
  peer: name,
  route: path === 'relayed' ? path : (transport ?? 'udp'),
})

/** The store directory distinguishes nodes that share a process. */
const open = (spec: Spec) => new BroadcastChannel(`links of ${spec.storeDirectory}`)
