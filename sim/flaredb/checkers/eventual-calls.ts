/**
 * What clients of an eventual namespace were told, by what lies on disks: an acknowledged write had landed, under a version
 * above all that its client had read; what was read had landed before.
 */

import type {
  EventualCall,
  EventualReadCall,
  EventualWriteCall,
} from '../workload/eventual-history.ts'
import type { Finding } from '../../engine/checkers/violation.ts'
import type { EventualTruth } from './eventual-observer.ts'

export function checkEventualCalls(
  calls: readonly EventualCall[],
  truth: EventualTruth,
): Finding[] {
  return calls.flatMap((call) =>
    call.type === 'write' ? checkWrite(call, truth) : checkRead(call, truth),
  )
}

function checkWrite(
  { client, ops, after, parts, returnUs }: EventualWriteCall,
  truth: EventualTruth,
) {
  const findings: Finding[] = []
  const say = (promise: string, sentence: string): void => {
    findings.push({ promise: `eventual.${promise}`, sentence })
  }
  for (const { ops: positions, version } of parts) {
    if (after !== undefined && version <= after) {
      say('after', `${client} had read ${after}, and wrote ${version}`)
    }
    for (const at of positions) {
      const { key, value } = ops[at] as EventualWriteCall['ops'][number]
      const landed = truth
        .of(key)
        .find((row) => row.version === version && row.value?.trimEnd() === value)
      if (landed !== undefined && landed.atUs <= (returnUs ?? 0)) continue
      say(
        'acknowledged',
        `${client} was told of ${key} = ${value} at ${version}, which is on no disk`,
      )
    }
  }
  return findings
}

function checkRead({ client, rows, returnUs }: EventualReadCall, truth: EventualTruth): Finding[] {
  return (rows ?? []).flatMap(({ key, value, version }) => {
    const landed = truth.of(key).find((row) => row.version === version && row.value === value)
    if (landed !== undefined && landed.atUs <= (returnUs ?? 0)) return []
    const sentence = `${client} read ${key} = ${value} at ${version}, which was on no disk`
    return [{ promise: 'eventual.read', sentence }]
  })
}
