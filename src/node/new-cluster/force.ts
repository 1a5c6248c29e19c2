/**
 * Creates a new cluster from the data directory of a stopped survivor. See docs/guides/recovery.md.
 */

import { randomBytes } from 'node:crypto'
import { rmSync } from 'node:fs'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { MAX_REASON_LENGTH } from '../../actors/chainfire/system/records.ts'
import { memberIdOf } from '../../api/membership/etcd-identity.ts'
import { nodeName } from '../../base/ids.ts'
import { differingSettings, PROGRAM_SETTING } from '../../core/membership/identity.ts'
import { survivorRoster, wouldHaveQuorum } from '../../core/membership/new-cluster.ts'
import { nodesOf, type Roster } from '../../core/membership/roster.ts'
import { cacheAtStart } from '../../core/membership/roster-cache.ts'
import { removalOf } from '../../core/membership/standing.ts'
import { clusterSettings } from '../cluster/settings.ts'
import type { NodeConfig } from '../config/format.ts'
import {
  isRecovering,
  setRecovering,
  withDirectoryErrors,
  writeFormat,
} from '../disk/data-directory.ts'
import { collectFacts } from '../doctor/collect.ts'
import { NodeError } from '../error.ts'
import type { OfflineService, TargetNode } from '../offline/service.ts'
import { withStoppedNode } from '../offline/stopped-node.ts'
import { planNewCluster, type StorePlan } from './plan.ts'

export interface ForceOptions {
  readonly bumpRevision: number
  readonly bumpMs: number
  readonly reason: string
  readonly flags?: TargetNode['flags']
}

/** What the new cluster would start from. */
export interface Assessment extends Pick<StorePlan, 'groups' | 'services'> {
  readonly node: string
  readonly oldClusterId: string
  /** One member has told this node that it was removed. */
  readonly isRemoved: boolean
  /** The old cluster had found that this node's copy of Chainfire differs from the others'. */
  readonly isCorrupt: boolean
  /** The other nodes of the old cluster. */
  readonly abandoned: readonly string[]
  /** Those of them that answered. */
  readonly running: readonly string[]
  /** Those that answered as members of another cluster, so they may have been recovered already. */
  readonly elsewhere: readonly string[]
}

/**
 * Changes no row or log entry unless `confirm` resolves to true, and returns the new cluster's ID
 * in that case. Opening the store rearranges its files either way. Throws `NodeError`.
 */
export async function forceNewCluster(
  config: NodeConfig,
  services: readonly OfflineService[],
  options: ForceOptions,
  confirm: (assessment: Assessment) => Promise<boolean>,
): Promise<string | undefined> {
  checkReason(options.reason)
  const fix = 'recover from another survivor, or restore a backup (docs/guides/backup.md)'
  return await withStoppedNode(config, fix, async (store, { path, identity }) => {
    const { cluster, incarnation, publicKey } = identity
    if (cluster === undefined) {
      throw new NodeError(`${path} has never joined a cluster; use the config of a survivor`)
    }
    const difference = differingSettings(clusterSettings(config), cluster.settings).find(
      ({ key }) => key === PROGRAM_SETTING,
    )
    if (difference !== undefined)
      throw new NodeError(
        `${path} is of a node that runs ${difference.theirs}, but the config is for ${difference.ours}; add or remove the key runtimeActors`,
      )
    const node = nodeName(config.node)
    const self = { name: node, key: publicKey }
    const old = cacheAtStart(cluster, self).roster
    // The new roster would list its key as removed, so the node could not start.
    if (removalOf(old, self) !== undefined) {
      throw new NodeError(
        `${node} was removed from cluster ${old.clusterId}, and its data directory cannot be used again; ${fix}`,
      )
    }
    const plan = await planNewCluster(
      store,
      { node, incarnation, flags: options.flags },
      { services, groups: config.format.groups.map(({ id }) => id) },
    )
    const answers = await askOldMembers(config, old)
    // After an interruption, this node can no longer return to the old cluster.
    const isInterrupted = isRecovering(path)
    if (wouldHaveQuorum(old, isInterrupted ? '' : node, answers.running)) {
      const advice = isInterrupted
        ? `${node} can no longer return to that cluster, so use plasma member replace ${node}`
        : `Start ${node}, and remove the lost nodes with plasma member remove`
      throw new NodeError(
        `cluster ${old.clusterId} has not lost its majority: ${answers.running.join(', ')} answered. ` +
          `${advice}. To force a new cluster anyway, stop all nodes first`,
      )
    }
    const { groups } = plan
    const abandoned = nodesOf(old).filter((name) => name !== node)
    const oldClusterId = old.clusterId
    const isRemoved = removalOf(cluster.roster, self) !== undefined
    const oldMemberId = memberIdOf(old, node)
    const isCorrupt = groups.some(({ alarms }) =>
      alarms.some(({ type, member }) => type === 'CORRUPT' && member === oldMemberId),
    )
    const assessment = {
      node,
      oldClusterId,
      isRemoved,
      isCorrupt,
      abandoned,
      ...answers,
      groups,
      services: plan.services,
    }
    if (!(await confirm(assessment))) return undefined

    const roster = survivorRoster(old, randomBytes(8).toString('hex'), node, publicKey)
    const hasAudit = cluster.settings.some(([key, value]) => key === 'access' && value === 'iam')
    const reason = hasAudit ? options.reason : undefined
    const ops = plan.finish({
      ...options,
      oldClusterId,
      oldMemberId,
      roster,
      nowMs: Date.now(),
      reason,
    })
    setRecovering(path, true)
    try {
      for (const service of plan.services) await service.write?.(options)
      await promisify(store.writeLog.bind(store))(plan.logOps)
      await promisify(store.commit.bind(store))(ops)
    } catch (error) {
      const { message } = error as Error
      throw new NodeError(`${path} cannot be written (${message}); fix that, and try again`)
    }
    withDirectoryErrors(path, () => {
      for (const name of ['peers.json', 'members.json']) rmSync(join(path, name), { force: true })
    })
    writeFormat(path, {
      ...identity,
      rejoined: false,
      cluster: { ...cluster, members: [node], roster, provisional: undefined },
    })
    setRecovering(path, false)
    return roster.clusterId
  })
}

/** Throws `NodeError` if it does not fit in an audit record. */
export function checkReason(reason: string): void {
  if (reason.length <= MAX_REASON_LENGTH) return
  throw new NodeError(`--reason is too long; give at most ${MAX_REASON_LENGTH} characters`)
}

/** Probes the addresses that the config and the data directory name. */
async function askOldMembers(
  config: NodeConfig,
  old: Roster,
): Promise<Pick<Assessment, 'running' | 'elsewhere'>> {
  const { addresses } = await collectFacts(config, { report: undefined })
  const profiles = addresses.flatMap(({ result }) =>
    result.type === 'pong' ? (result.node?.details?.profile ?? []) : [],
  )
  const answered = (isSame: boolean): string[] =>
    nodesOf(old).filter((member) =>
      profiles.some(
        ({ name, roster }) =>
          name === member &&
          roster !== undefined &&
          (roster.clusterId === old.clusterId) === isSame,
      ),
    )
  return { running: answered(true), elsewhere: answered(false) }
}
