import assert from 'node:assert/strict'
import { it } from 'node:test'
import { stripVTControlCharacters } from 'node:util'
import { RECOVERING_STATUS } from '../../src/actors/chainfire/group/protocol.ts'
import { GROUP_LIMITS } from '../../src/actors/options.ts'
import { nodeName } from '../../src/base/ids.ts'
import { chainfireLine, findingLines } from '../../src/cli/status/tables.ts'
import type { Finding } from '../../src/core/health/findings.ts'
import { NodeFindings } from '../../src/node/telemetry/node-findings.ts'
import type { GroupReport, StatusReport } from '../../src/node/telemetry/status-report.ts'

function reportOf(view: Partial<GroupReport>): StatusReport {
  const groups = [{ ...RECOVERING_STATUS, group: 'chainfire', ...view }]
  return {
    cluster: 'test',
    clusterId: '1',
    node: 'b',
    version: '0',
    pid: 1,
    uptimeSeconds: 0,
    memoryBytes: 0,
    client: '',
    http: '',
    noSync: false,
    members: [],
    shards: [
      {
        shard: 0,
        isUserThread: false,
        isListenerThread: false,
        turns: 0,
        inputs: 0,
        batches: 0,
        actors: 0,
        deepestMailbox: 0,
        fallen: [],
        connections: 0,
        groups,
        regions: { peers: 0, leaders: 0 },
      },
    ],
    links: [],
    network: { nat: 'unknown', addresses: [], dht: false, bootstrap: [] },
  }
}

function lineOf(...views: Partial<GroupReport>[]): string {
  const statuses = views.map((view) => ({ name: 'b', report: reportOf(view) }))
  return stripVTControlCharacters(chainfireLine(statuses, 0))
}

it('the summary names the latest leader, even if it runs on another machine', () => {
  assert.match(lineOf({}), /no leader/)
  assert.match(
    lineOf({ role: 'leader', leader: 'b', term: 1 }, { role: 'follower', leader: 'a', term: 2 }),
    /leader a, term 2/,
  )
})

it("a node's findings say why Chainfire rejects writes", (t) => {
  let reported: readonly Finding[] = []
  const send = (_: unknown, message: object) => {
    reported = (message as { findings: Finding[] }).findings
  }
  const findings = new NodeFindings({
    spec: { sync: true, tree: { node: nodeName('b'), limits: GROUP_LIMITS } },
    external: { send, nowMs: () => 0 },
    disk: () => ({ levelZeroFiles: 0 }),
    ofParts: () => [],
    shardReports: async () => [],
  })
  t.after(() => findings.close())
  const shown = (view: Partial<GroupReport>): string => {
    findings.update(reportOf(view).shards)
    return stripVTControlCharacters(findingLines(reported).join('\n'))
  }
  assert.equal(shown({}), '')
  assert.match(shown({ isImporting: true }), /rejects writes while it imports.*\n.*--cutover/)
  assert.match(
    shown({ alarms: [{ type: 'NOSPACE', member: '1', node: 'b' }] }),
    /✗ b +alarm NOSPACE/,
  )
})
