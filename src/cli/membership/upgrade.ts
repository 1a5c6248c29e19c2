/** `plasma upgrade`: shows the members' versions, and raises the cluster version. */

import type { Command } from 'commander'
import colors from 'picocolors'
import { formatVersions } from '../../base/versions.ts'
import type { UpgradeStatus } from '../../client/membership/members.ts'
import { NodeError } from '../../node/error.ts'
import { formatTable } from '../output.ts'
import { type Session, withAdminSession } from '../session.ts'
import { withMemberFlags } from './command.ts'

export function defineCommand(upgrade: Command): void {
  withMemberFlags(upgrade)
  upgrade
    .command('status')
    .description("Show the cluster version, and each member's release")
    .action(withAdminSession(async (s) => print(s, await s.client.members.upgradeStatus())))
  upgrade
    .command('finalize')
    .description('Raise the cluster version, after which no member can be rolled back')
    .action(withAdminSession(finalize))
}

async function finalize(session: Session): Promise<void> {
  const { members } = session.client
  // Otherwise the call would be retried until its deadline, whose error explains nothing.
  if ((await members.upgradeStatus()).stale) {
    throw new NodeError('the cluster has no leader; start all members, and try again')
  }
  print(session, await members.finalizeUpgrade())
}

function print({ out }: Session, status: UpgradeStatus): void {
  const rows = status.members.map(({ name, versions }) =>
    versions
      ? [name, versions.release, formatVersions(versions), versions.disk]
      : [name, colors.red('no reply'), '', ''],
  )
  const table = formatTable(['name', 'release', 'supports', 'data'], rows)
  out.result(status, `${table}\nThe cluster version is ${status.clusterVersion}. ${advice(status)}`)
}

function advice({ clusterVersion, members, stale }: UpgradeStatus): string {
  const all = members.flatMap(({ versions }) => versions ?? [])
  const upgraded = all.filter(({ max }) => max > clusterVersion).length
  if (stale) return 'It may be outdated, because the cluster has no leader.'
  if (all.length < members.length) return 'Wait until all members reply.'
  if (upgraded === 0) return 'It is the highest that the members support.'
  if (all.some(({ disk }) => disk > clusterVersion))
    return 'A finalization was interrupted. Upgrade all members, and run plasma upgrade finalize.'
  return upgraded < all.length
    ? 'Upgrade the other members, or roll back.'
    : 'Run plasma upgrade finalize, or roll back.'
}
