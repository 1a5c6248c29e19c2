import assert from 'node:assert/strict'
import { it } from 'node:test'
import { stripVTControlCharacters } from 'node:util'
import { RECOVERING_STATUS } from '../../src/actors/chainfire/group/protocol.ts'
import { chainfireLine, nodesTable } from '../../src/cli/status/tables.ts'
import type { GroupReport, StatusReport } from '../../src/node/telemetry/status-report.ts'

function lineOf(...views: Partial<GroupReport>[]): string {
  const statuses = views.map((view) => {
    const groups: readonly GroupReport[] = [{ ...RECOVERING_STATUS, group: 'chainfire', ...view }]
    const shards: readonly Partial<StatusReport['shards'][number]>[] = [{ groups }]
    return { name: 'b', report: { shards } as StatusReport }
  })
  return stripVTControlCharacters(chainfireLine(statuses, 0))
}

it('the summary names the latest leader, even if it runs on another machine', () => {
  assert.match(lineOf({}), /no leader/)
  assert.match(
    lineOf({ role: 'leader', leader: 'b', term: 1 }, { role: 'follower', leader: 'a', term: 2 }),
    /leader a, term 2/,
  )
})

it('the table says why Chainfire rejects writes', () => {
  const tableOf = (view: Partial<GroupReport>): string => {
    const shards = [{ groups: [{ ...RECOVERING_STATUS, group: 'chainfire', ...view }] }]
    const report = { shards, members: [], links: [], memoryBytes: 0 } as unknown as StatusReport
    return nodesTable([{ name: 'b', report }])
  }
  assert.doesNotMatch(tableOf({}), /rejects/)
  assert.match(tableOf({ isImporting: true }), /rejects writes until "plasma import" ends/)
  const alarms = [{ type: 'NOSPACE', member: '1', node: 'b' }] as const
  assert.match(tableOf({ alarms }), /b: alarm NOSPACE/)
})
