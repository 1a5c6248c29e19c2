/** What the membership service and etcd's Cluster service need from the node. */

import type { Bytes } from '../../base/bytes.ts'
import type { GroupId, NodeName } from '../../base/ids.ts'
import type { RandomBytes } from '../../base/ports.ts'
import type { Roster } from '../../core/membership/roster.ts'
import type { ExternalCaller } from '../../runtime/index.ts'
import type { RecordStore } from '../records/record-store.ts'
import type { StoreLister } from './cluster-report.ts'
import type { InviteStore } from './invite-store.ts'
import type { Ticket } from './ticket.ts'

export interface MembershipDeps {
  readonly node: NodeName
  readonly external: ExternalCaller
  /** The deadline of each request to the membership actor. */
  readonly timeoutMs: number
  /** This thread's copy. It may be stale, and is undefined until the node has a cluster. */
  roster(): Roster | undefined
  /** As `http://host:port`. Undefined until that node has been linked to this one. */
  clientUrlOf(node: NodeName): string | undefined
  /** The group whose progress the list of members shows. */
  readonly mainGroup: GroupId
  /** Undefined if no service uses stores. */
  readonly stores: StoreLister | undefined
  /** Undefined with `access: open`. */
  readonly audit: Pick<RecordStore, 'record'> | undefined
  /** Whether this node compacts Chainfire's history when it leads. */
  autoCompaction(): boolean
  readonly invites: InviteStore
  readonly records: Pick<RecordStore, 'read' | 'change'>
  /**
   * For the secrets of tickets. The simulator replaces it and `wallMs`, so that a seed determines
   * its run.
   */
  readonly randomBytes: RandomBytes
  /** The date, in Unix milliseconds. */
  wallMs(): number
  /** Returns the health of the whole cluster, without texts that may quote data. */
  describeCluster?(): Promise<object>
  /** Whether a certificate's ID is that of a CA that this node trusts, or has in its own chain. */
  isAuthority?(id: string): boolean
  /** `given` are further addresses from the caller. Returns a message if one is invalid. */
  ticketContacts(roster: Roster, given: readonly string[]): TicketContacts | string
}

/** The members that a ticket names. */
export interface TicketContacts {
  readonly keys: readonly Bytes[]
  /** As `host:port`. */
  readonly addresses: readonly string[]
  readonly dht?: Ticket['dht']
  /** Why a node might be unable to join, and what to change. */
  readonly warnings: readonly string[]
}
