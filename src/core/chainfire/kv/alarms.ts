/** The replicated alarms, and the commands that NOSPACE rejects. */

import {
  type Alarm,
  type AlarmType,
  type Command,
  MAX_ALARMS_PER_TYPE,
  type RequestOp,
} from './types.ts'

export const hasAlarm = (alarms: readonly Alarm[], type: AlarmType): boolean =>
  alarms.length > 0 && alarms.some((alarm) => alarm.type === type)

/**
 * Returns the alarms after a command, and the one that it activated or deactivated. As in etcd, an
 * alarm can be activated again, and deactivating an inactive one affects nothing.
 */
export function changeAlarms(
  alarms: readonly Alarm[],
  { action, alarm }: Command & { op: 'alarm' },
): { readonly alarms: readonly Alarm[]; readonly affected: readonly Alarm[] } | 'too-many-alarms' {
  const others = alarms.filter(({ type, member }) => type !== alarm.type || member !== alarm.member)
  const isActive = others.length < alarms.length
  if (action === 'deactivate') return { alarms: others, affected: isActive ? [alarm] : [] }
  if (isActive) return { alarms, affected: [alarm] }
  if (alarms.filter(({ type }) => type === alarm.type).length >= MAX_ALARMS_PER_TYPE) {
    return 'too-many-alarms'
  }
  return { alarms: [...alarms, alarm], affected: [alarm] }
}

/** Whether a command may add data. Deletions add only tombstones, which compaction removes. */
export function canGrow(command: Command | RequestOp): boolean {
  if (command.op === 'import')
    return command.step.type === 'copy' && command.step.changes.some(({ version }) => version > 0)
  if (command.op !== 'txn') return command.op === 'put' || command.op === 'lease-grant'
  return command.request.success.some(canGrow) || command.request.failure.some(canGrow)
}
