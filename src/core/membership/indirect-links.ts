/**
 * Finds the pairs of running nodes that have no direct link. Such a pair limits what a cluster can survive: if two of three
 * voters are behind NAT and the third relays their link, the loss of the third leaves two voters that cannot elect a leader.
 * `tolerance.ts` takes these pairs into account.
 */

import { nodeNameSchema } from '../../base/ids.ts'
import { type Infer, oneOf, struct } from '../../base/schema.ts'

/** A link that is up, as one of its ends sees it. `udp` and `tcp` are direct links, with or without hole punching. */
export interface PeerLink extends Infer<typeof peerLink> {}
export const peerLink = struct({ peer: nodeNameSchema, route: oneOf('udp', 'tcp', 'relayed') })

/** Two running nodes that have no direct link. */
export interface IndirectLink {
  readonly ends: readonly [string, string]
  /** The nodes that can relay the link, of which one is enough. It is empty if the link is down. */
  readonly relays: readonly string[]
}

/**
 * Returns the pairs of `nodes` without a direct link. `reports` has the links of each running node that has reported them.
 * A pair of which neither end has reported counts as linked directly.
 */
export function indirectLinksAmong(
  nodes: readonly string[],
  reports: ReadonlyMap<string, readonly PeerLink[]>,
): IndirectLink[] {
  const routeOf = (from: string, to: string) => {
    const links = reports.get(from)
    return links && (links.find(({ peer }) => peer === to)?.route ?? 'down')
  }
  const pairs = nodes.flatMap((a, i) => nodes.slice(i + 1).map((b) => [a, b] as const))
  return pairs.flatMap((ends) => {
    const [a, b] = ends
    const routes = [routeOf(a, b), routeOf(b, a)]
    // If any node could relay this link, the link would not be down.
    if (routes.includes('down')) return { ends, relays: [] }
    if (!routes.includes('relayed')) return []
    // A relay forwards UDP packets, so a link over TCP is of no use to it.
    const canRelay = (node: string) => ends.every((end) => routeOf(node, end) === 'udp')
    return { ends, relays: [...reports.keys()].filter(canRelay).sort() }
  })
}
