/**
 * `/cluster`: all nodes as the one that is asked sees them, for whoever looks at the cluster through one port. Members speak for
 * themselves; of the stores the placement driver tells. What is in it every node's `/status` and `/metrics` tell too.
 */

import { type GroupStatus, groupActor } from '../../actors/chainfire/group/protocol.ts'
import type { GroupId, NodeName } from '../../base/ids.ts'
import type { StoreView } from '../../core/flaredb/placement/types.ts'
import { askAsync, type ExternalCaller } from '../../runtime/index.ts'
import type { AsyncFlareRouter } from '../flaredb/router/async-router.ts'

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
  readonly external: ExternalCaller
  /** Absent where the cluster has none. */
  readonly flare: AsyncFlareRouter | undefined
}

/** A busy machine may take its time; whoever looks at the page has twice as much. */
const PATIENCE_MS = 2_500
/** However many look, the nodes are asked once in so long. */
const KEPT_MS = 500

export function clusterReport(parts: ClusterParts): () => Promise<ClusterReport> {
  const { external } = parts
  let last: { readonly atMs: number; readonly report: Promise<ClusterReport> } | undefined
  return () => {
    const atMs = external.nowMs()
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

async function memberOf(name: NodeName, { groups, external }: ClusterParts): Promise<MemberReport> {
  if (!external.isConnected(name)) return { name, groups: [] }
  const told = await Promise.all(
    groups.map(async (group) => {
      const member = groupActor.ref(name, group)
      const status = await askAsync(external, member, { kind: 'status' }, PATIENCE_MS)
      return status.ok ? [{ group, ...status.value }] : []
    }),
  )
  return { name, groups: told.flat() }
}
