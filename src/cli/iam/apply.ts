/** `plasma iam apply`: atomically writes the records of a policy file to the cluster. */

import type { Command } from 'commander'
import { CallFailed } from '../../client/failure.ts'
import type { Change } from '../../client/iam.ts'
import { loadPolicy } from '../../config/policy-file.ts'
import { type PolicyRecord, recordsOf } from '../../core/iam/policy/records.ts'
import {
  type ChangeFlags,
  type IamSession,
  withChangeFlags,
  withClusterFlags,
  withIamSession,
} from './cluster.ts'

export function addApplyCommand(iam: Command): void {
  const command = iam
    .command('apply')
    .description('Create or update the records in a policy file')
    .argument('<file>', 'policy file; preview its effect with "simulate"')
  withChangeFlags(withClusterFlags(command)).action(withIamSession(apply))
}

async function apply({ client, out }: IamSession, { reason }: ChangeFlags, file = '') {
  const changes: Change[] = []
  for (const record of recordsOf(loadPolicy(file))) changes.push(await changeTo(record))
  await client.iam.withReason(reason).write(changes)
  const made = changes.filter(({ revision }) => revision === undefined).length
  const counts = { made, changed: changes.length - made }
  if (out.json) out.line(counts)
  else out.print(`${counts.made} created, ${counts.changed} updated`)

  /** Policy files have no titles, so existing titles are kept. */
  async function changeTo({ of, record }: PolicyRecord): Promise<Change> {
    try {
      const before = await client.iam.record(of, record.id)
      const title = 'title' in before.record.record ? { title: before.record.record.title } : {}
      return {
        record: { of, record: { ...record, ...title } } as PolicyRecord,
        revision: before.revision,
      }
    } catch (error) {
      if (!(error instanceof CallFailed) || error.codeName !== 'NOT_FOUND') throw error
      return { record: { of, record } as PolicyRecord }
    }
  }
}
