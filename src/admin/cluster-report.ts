/**
 * `/cluster`: all nodes as the one that is asked sees them, for whoever looks at the cluster through one port. Members speak for
 * themselves; of the stores the placement driver tells. What is in it every node's `/status` and `/metrics` tell too.
 */

import type { Flare } from '../api/flaredb/router/flare.ts'
import type { GroupId, NodeName } from '../base/ids.ts'
import type { StoreView } from '../core/placement/types.ts'
import { address } from '../runtime/address.ts'
import type { Outside } from '../runtime/outside.ts'
import type { GroupStatus, GroupStatusIs } from '../wire/messages/group.ts'

/** What the node that answers knows by itself. */
export interface Asked {
  readonly cluster: string
  readonly node: NodeName
  readonly version: string
  readonly access: 'open' | 'iam'
  /** Acknowledged writes may be lost with the machine. */
  readonly noSync: boolean
}

export interface ClusterReport extends Asked {
  readonly members: readonly MemberReport[]
  /** Absent without FlareDB, and while nobody drives it. */
  readonly stores?: readonly StoreReport[]
  readonly driver?: string
}

export interface MemberReport {
  readonly name: NodeName
  /** None: it did not answer. */
  readonly groups: readonly (GroupStatus & { readonly group: GroupId })[]
}

export type StoreReport = Pick<StoreView, 'name' | 'state' | 'contact' | 'load'>

export interface ClusterParts {
  readonly asked: Asked
  readonly founders: readonly NodeName[]
  /** Those that every cluster has: more are for tests, and may be hundreds. */
  readonly groups: readonly GroupId[]
  readonly outside: Outside
  /** Absent where the cluster has none. */
  readonly flare: Flare | undefined
}

/** A busy machine may take its time; whoever looks at the page has twice as much. */
const PATIENCE_MS = 2_500
/** However many look, the nodes are asked once in so long. */
const KEPT_MS = 500

export function clusterReport(parts: ClusterParts): () => Promise<ClusterReport> {
  const { outside } = parts
  let last: { readonly atMs: number; readonly report: Promise<ClusterReport> } | undefined
  return () => {
    const atMs = outside.nowMs()
    if (last === undefined || atMs - last.atMs >= KEPT_MS) last = { atMs, report: look(parts) }
    return last.report
  }
}

async function look(parts: ClusterParts): Promise<ClusterReport> {
  const { asked, founders, flare } = parts
  const [members, told] = await Promise.all([
    Promise.all(founders.map((name) => memberOf(name, parts))),
    flare?.within(PATIENCE_MS).stores(),
  ])
  if (!told?.ok) return { ...asked, members }
  const { driver, stores } = told.value
  const plain = ({ name, state, contact, load }: StoreView) => ({ name, state, contact, load })
  return { ...asked, members, driver, stores: stores.map(plain) }
}

async function memberOf(name: NodeName, { groups, outside }: ClusterParts): Promise<MemberReport> {
  if (!outside.reaches(name)) return { name, groups: [] }
  const told = await Promise.all(
    groups.map(async (group) => {
      const to = address(name, 'raft-group', group)
      const outcome = await outside.ask(to, { kind: 'group.status' }, PATIENCE_MS)
      if (!outcome.ok || outcome.message.kind !== 'group.status-is') return []
      const { kind: _, ...status } = outcome.message as GroupStatusIs
      return [{ group, ...status }]
    }),
  )
  return { name, groups: told.flat() }
}
