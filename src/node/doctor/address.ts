/** Explains why the node at one address does not answer, or cannot be linked with this one. */

import { formatVersions } from '../../base/versions.ts'
import { configDifference, type NodeProfile } from '../../core/membership/identity.ts'
import { isMember, mayRejoin, needsTicket, removalOf } from '../../core/membership/standing.ts'
import { MIN_MTU, type NoConnection, type NoReply } from '../../net/swarm/prober.ts'
import {
  type AddressFacts,
  error,
  errorFrom,
  type Facts,
  type NodeFacts,
  type RemoteNode,
  type Verdict,
} from './facts.ts'

/** Undefined if a node answers there, and nothing stands in the way of a link. */
export function obstacleAt(target: AddressFacts, facts: Facts): Verdict | undefined {
  const { result, address, origin } = target
  if (result.type === 'unresolved') return unresolved(target, result.error)
  if (result.type === 'no-reply') return noReply(address, result, facts)
  if (result.type === 'no-connection') return noConnection(address, result)
  if (origin === 'links.dht') return undefined
  if (result.dropsLargePackets)
    return error(
      'mtu',
      `${address} answers small packets, but none of ${MIN_MTU} bytes, so the MTU of the path is too small for a link`,
      `raise the MTU of the tunnel or interface on the way to at least ${MIN_MTU}; tracepath shows where it drops`,
    )
  if (result.node !== undefined) return mismatch(address, result.node, facts)
  return error(
    'not-plasma',
    `${address} answers a ping, but not as a Plasma node`,
    'it may be another Hyperswarm program, an older Plasma or an overloaded node; check the address, and the version there',
  )
}

function unresolved({ entry, origin }: AddressFacts, code: string): Verdict {
  const correct = origin === 'member' ? 'update the peer URL' : `correct ${origin}`
  if (code === 'PORT') return error('dns', `${entry} has no valid port`, correct)
  if (code === 'IPV6') {
    const fix = `links need IPv4 unless links.tcp is true, so set that, add an A record, or ${correct}`
    return error('dns', `${entry} has no IPv4 address`, fix)
  }
  const fix = code === 'ENOTFOUND' ? 'add the name to DNS' : "check this machine's DNS servers"
  return error('dns', `cannot resolve ${entry} (${code})`, `${fix}, or ${correct}`)
}

export function noConnection(address: string, { error: code }: NoConnection): Verdict {
  if (code === 'ECONNREFUSED')
    return error(
      'port-closed',
      `the host is up, but nothing listens on TCP ${address}`,
      'set links.tcp to true on that node, and start or restart it; if you already have, compare its links.host and links.port with this address, and look for a firewall that rejects TCP',
    )
  if (code === undefined || code === 'EPERM' || code === 'EACCES')
    return error(
      'tcp-blocked',
      `${address} does not answer TCP`,
      'check the address and that the host is up, and allow TCP to that port',
    )
  return noRoute(address, code)
}

const noRoute = (address: string, code: string): Verdict =>
  error(
    'no-route',
    `there is no route to ${address} (${code})`,
    'check that the host is up, and the routes, firewalls and VPN on the way',
  )

function noReply(address: string, reply: NoReply, { addresses }: Facts): Verdict {
  if (reply.error === 'ECONNREFUSED') {
    return error(
      'port-closed',
      `the host is up, but nothing listens on UDP ${address}`,
      'start the node there; if it runs, compare its links.host and links.port with this address, and look for a firewall that rejects UDP',
    )
  }
  if (reply.error === 'EPERM' || reply.error === 'EACCES') {
    const text = `this machine's firewall does not let UDP out to ${address}`
    return error(
      'udp-blocked',
      text,
      'allow outgoing UDP and its replies, or set links.tcp to true on all nodes',
    )
  }
  if (reply.error !== undefined) return noRoute(address, reply.error)
  const udpWorks = addresses.some(({ result }) => result.type === 'pong')
  const where = udpWorks
    ? 'other addresses answer, so look at the firewall or port forwarding on that side'
    : "no address answers, so look at this machine's firewall and network first"
  const allow = `allow UDP to that port, and its replies; ${where}`
  return reply.answersTcp
    ? error(
        'udp-blocked',
        `${address} does not answer UDP, but its host answers TCP`,
        `if the node is running, ${allow}; where UDP cannot be allowed, set links.tcp to true on all nodes`,
      )
    : error(
        'no-reply',
        `${address} answers neither UDP nor TCP: it is down, or behind a firewall or NAT`,
        `check the address and that the host is up, and ${allow}`,
      )
}

function mismatch(address: string, remote: RemoteNode, facts: Facts): Verdict | undefined {
  const { node } = facts
  const { versions, details } = remote
  if (details === undefined) {
    return error(
      'secret',
      `the node at ${address} has another cluster.secret`,
      'give all nodes the same secret; if that node belongs to another cluster, correct links.bootstrap',
    )
  }
  if (details.cluster !== node.cluster) {
    return error(
      'cluster-name',
      `the node at ${address} belongs to cluster ${details.cluster}, this node to ${node.cluster}`,
      'correct cluster.name or links.bootstrap',
    )
  }
  if (details.profile === undefined) {
    const older = versions.max < node.versions.max ? 'that node' : 'this node'
    return error(
      'version',
      `the node at ${address} accepts cluster version ${formatVersions(versions)}, this node ${formatVersions(node.versions)}`,
      `upgrade Plasma on ${older}`,
    )
  }
  return disagreement(address, details.profile, facts) ?? refusedKey(details.profile, node)
}

function disagreement(address: string, peer: NodeProfile, { node }: Facts): Verdict | undefined {
  const [ours, theirs] = [node.roster?.clusterId, peer.roster?.clusterId]
  if (ours !== undefined && theirs !== undefined && ours !== theirs) {
    return error(
      'cluster-id',
      `${peer.name} at ${address} belongs to cluster ${theirs}, this node's data directory to ${ours}`,
      'one of them has the wrong data directory, or the cluster was recovered without it; correct its data or links.bootstrap, or join it again with an empty directory',
    )
  }
  if (peer.name === node.name) {
    return error(
      'duplicate',
      `a node named ${peer.name} is already running at ${address}`,
      'give this node a name and a data directory of its own, or stop the other one',
    )
  }
  const difference = configDifference(node.config, peer.config)
  if (difference === undefined) return undefined
  const { key } = difference
  // A node that is not among the initial members needs a ticket, whatever its list says.
  if (key === 'cluster.nodes' && !peer.config.members.includes(node.name) && peer.roster) {
    return undefined
  }
  return error(
    'setting',
    `${key} is ${difference.ours} on this node, but ${difference.theirs} on ${peer.name}`,
    'it must be the same on all nodes; see docs/guides/running-a-cluster.md',
  )
}

/** The newer of the two rosters decides, as it does once the nodes have exchanged them. */
function refusedKey(peer: NodeProfile, node: NodeFacts): Verdict | undefined {
  const roster =
    (peer.roster?.version ?? -1) > (node.roster?.version ?? -1) ? peer.roster : node.roster
  if (roster === undefined) return undefined
  if (!isMember(roster, node)) {
    const removal = node.roster && removalOf(roster, node)
    if (removal !== undefined) return errorFrom('removed', removal)
    if (!mayRejoin(roster, node.config.members, node.name)) {
      return errorFrom('unknown-key', needsTicket(roster, node.name))
    }
    if (!node.rejoined) {
      return error(
        'unknown-key',
        `${peer.name} knows ${node.name} by another data directory`,
        'set data to that directory, or start with --rejoin if it is lost',
      )
    }
  }
  if (isMember(roster, peer) || mayRejoin(roster, node.config.members, peer.name)) return undefined
  return error(
    roster.removed.some(({ key }) => key === peer.key) ? 'removed' : 'unknown-key',
    `${peer.name} runs with a key that belongs to no member of the cluster`,
    'run plasma doctor there',
  )
}
