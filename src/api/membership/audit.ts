/**
 * Audits membership changes in the replicated chain of administrative changes. The serving node's
 * own chain would not do, because that node may be the one that is removed.
 */

import { MAX_REASON_LENGTH } from '../../actors/iam/rows.ts'
import type { Call } from '../../rpc/grpc/service.ts'
import { auditInfoOf } from '../iam/handler-support.ts'
import type { MembershipDeps } from './deps.ts'
import { type MembershipOutcome, refusal } from './roster-client.ts'

const NOT_RECORDED = refusal(
  'no-leader',
  'the request cannot be audited; a majority of the voters must be running',
)

/**
 * Records the request before `run` starts, so that no change lacks a record. If `run` fails, a
 * second record says why. `details` must not contain secrets; empty ones are omitted.
 */
export async function audited<T>(
  { audit }: Pick<MembershipDeps, 'audit'>,
  call: Call,
  action: string,
  details: Readonly<Record<string, string | number | undefined>>,
  run: () => Promise<MembershipOutcome<T>>,
): Promise<MembershipOutcome<T>> {
  if (audit === undefined) return run()
  const fields = Object.entries(details).filter(([, value = '']) => value !== '')
  const subject = fields.map(([name, value]) => `${name}=${value}`).join(' ')
  const record = (reason: string) =>
    audit.record({
      ...auditInfoOf(action, 'system/cluster', call),
      // A character takes up to three bytes.
      reason: reason.slice(0, MAX_REASON_LENGTH / 3),
    })
  if (!(await record(subject)).ok) return NOT_RECORDED
  const outcome = await run()
  if (outcome.ok) return outcome
  const { code } = outcome.error
  await record(`${code === 'timeout' ? 'outcome unknown' : `failed (${code})`}: ${subject}`)
  return outcome
}
