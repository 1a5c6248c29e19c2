/** Checks a joining node's link port before its ticket is spent. */

import { formatEndpoint } from '../../net/swarm/endpoint.ts'
import { checkListeners } from '../../net/swarm/listeners.ts'
import type { NodeConfig } from '../config/schema.ts'
import { NodeError } from '../error.ts'

/** Throws `NodeError` unless the port is free for both UDP and TCP. The node does not know yet whether its cluster uses TCP. */
export async function checkLinkPort(links: NodeConfig['links']): Promise<void> {
  if ((await checkListeners({ ...links, tcp: true })) === undefined) return
  throw new NodeError(
    `links: cannot listen on UDP ${formatEndpoint(links)}, or on the same TCP port; change --host or --port`,
  )
}
