import assert from 'node:assert/strict'
import { it } from 'node:test'
import { stripVTControlCharacters } from 'node:util'
import { RECOVERING_STATUS } from '../../src/actors/chainfire/group/protocol.ts'
import { chainfireLine } from '../../src/cli/tables.ts'
import type { GroupReport, StatusReport } from '../../src/node/status-report.ts'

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
