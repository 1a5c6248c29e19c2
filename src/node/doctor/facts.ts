/** What `plasma doctor` finds out about a node and its peers, and what it concludes. Plain data. */

import type { VersionRange } from '../../base/versions.ts'
import type { ClusterConfig, NodeProfile, Setting } from '../../core/membership/identity.ts'
import type { Roster } from '../../core/membership/roster.ts'
import type { LinkPeer, NatType } from '../../net/link.ts'
import type { NoConnection, NoReply, Pong } from '../../net/swarm/prober.ts'
import type { CertificateProblem } from '../config/certificate-problems.ts'

export interface Facts {
  readonly node: NodeFacts
  readonly process: ProcessFacts
  readonly addresses: readonly AddressFacts[]
  /** The IP addresses of this machine. */
  readonly hosts: readonly string[]
}

/** From the config file and the data directory. */
export interface NodeFacts {
  readonly name: string
  readonly cluster: string
  readonly versions: VersionRange
  readonly config: ClusterConfig
  /** The settings that should be the same on all nodes, although a difference prevents no link. */
  readonly tuning?: readonly Setting[]
  readonly certificateProblems?: readonly CertificateProblem[]
  readonly linksHost: string
  /** Empty if the node has no data directory yet. */
  readonly key: string
  readonly roster: Roster | undefined
  /** Whether the directory was created by `--rejoin`, so that its key may not be listed yet. */
  readonly rejoined: boolean
  /** Why the node would refuse its data directory, with the fix. */
  readonly directoryProblem: string | undefined
}

export type ProcessFacts =
  | { readonly type: 'running'; readonly links: readonly LinkPeer[]; readonly nat: NatType }
  /** A process holds the data directory, but its `/status` cannot be read. */
  | { readonly type: 'unresponsive'; readonly pid: number; readonly reason: string | undefined }
  /** `listenProblem` tells why the link port cannot be bound, with the fix. */
  | { readonly type: 'stopped'; readonly listenProblem: string | undefined }

export interface AddressFacts {
  /** `host:port` as it is written. An entry with several IP addresses has facts for each. */
  readonly entry: string
  readonly origin: 'links.bootstrap' | 'links.dht' | 'member'
  /** The member that was last seen at this address. */
  readonly peer: string | undefined
  /** `ip:port`, or the entry if it did not resolve. */
  readonly address: string
  readonly result:
    | Unresolved
    | NoReply
    | NoConnection
    | (Pong & { readonly node: RemoteNode | undefined; readonly dropsLargePackets?: boolean })
  /** Set if this node has `links.tcp`, but the address answers only over UDP. */
  readonly tcpFailure?: NoConnection
}

interface Unresolved {
  readonly type: 'unresolved'
  /** The resolver's error code, `IPV6` for a host without an IPv4 address, or `PORT`. */
  readonly error: string
}

export interface RemoteNode {
  readonly versions: VersionRange
  /** Undefined if it has another secret. */
  readonly details: RemoteDetails | undefined
}

export interface RemoteDetails {
  readonly cluster: string
  /** Positive if its clock is ahead. */
  readonly clockOffsetMs: number
  /** Undefined if this version cannot decode it. */
  readonly profile: NodeProfile | undefined
  /** As in `NodeFacts`. */
  readonly tuning?: readonly Setting[]
}

/** Stable names for scripts. docs/guides/troubleshooting.md#causes lists them. */
export type Cause =
  | 'running'
  | 'not-running'
  | 'no-status'
  | 'data-directory'
  | 'listen'
  | 'loopback'
  | 'nat'
  | 'linked'
  | 'reachable'
  | 'indirect'
  | 'no-link'
  | 'no-address'
  | 'dns'
  | 'no-route'
  | 'port-closed'
  | 'udp-blocked'
  | 'tcp-blocked'
  | 'no-reply'
  | 'not-plasma'
  | 'other-node'
  | 'secret'
  | 'version'
  | 'cluster-name'
  | 'cluster-id'
  | 'setting'
  | 'removed'
  | 'unknown-key'
  | 'duplicate'
  | 'clock'
  | 'certificate'
  | 'mtu'

export interface Verdict {
  readonly severity: 'ok' | 'warning' | 'error'
  readonly cause: Cause
  readonly text: string
  readonly fix?: string
}

export interface Finding extends Verdict {
  /** The name of this node or of a peer, or an address that belongs to no known peer. */
  readonly subject: string
}

export const ok = (cause: Cause, text: string): Verdict => ({ severity: 'ok', cause, text })

export function warning(cause: Cause, text: string, fix: string): Verdict {
  return { severity: 'warning', cause, text, fix }
}

export function error(cause: Cause, text: string, fix: string): Verdict {
  return { severity: 'error', cause, text, fix }
}

/** For the node's own error messages, which have the form `problem; fix`. */
export function errorFrom(cause: Cause, message: string): Verdict {
  const [text = message, ...fix] = message.split('; ')
  return { severity: 'error', cause, text, ...(fix.length > 0 && { fix: fix.join('; ') }) }
}

export const detailsAt = ({ result }: AddressFacts): RemoteDetails | undefined =>
  result.type === 'pong' ? result.node?.details : undefined
