/** Tests parsing and generating schedules. */

import assert from 'node:assert/strict'
import { readdirSync, readFileSync } from 'node:fs'
import { it } from 'node:test'
import { formatSchedule } from '../../sim/engine/faults/format.ts'
import { FAULT_GENERATORS, generateSchedule } from '../../sim/engine/faults/generate.ts'
import { parseSchedule, ScheduleError } from '../../sim/engine/faults/parse.ts'
import { SUITES, scheduleForSeed } from '../../sim/suites.ts'

const MEMBER_CHANGES = ['join', 'promote', 'remove', 'replace']
const FOLDER = new URL('../../sim/schedules/', import.meta.url)

const problemsOf = (text: string): string => {
  try {
    parseSchedule('x.yaml', text)
  } catch (error) {
    assert.ok(error instanceof ScheduleError, String(error))
    return error.message
  }
  return ''
}

const HEAD = 'schedule: 1\nname: x\nseed: 1\n'

it('parses the bundled schedules', () => {
  const files = readdirSync(FOLDER).filter((name) => name.endsWith('.yaml'))
  assert.ok(files.length >= 10, files.join())
  for (const file of files) {
    const schedule = parseSchedule(file, readFileSync(new URL(file, FOLDER), 'utf8'))
    assert.ok(schedule.timeline.length > 0, file)
  }
})

for (const suite of SUITES) {
  it(`reads back the ${suite} schedules that it writes`, () => {
    for (let seed = 0; seed < 40; seed++) {
      const schedule = scheduleForSeed(suite, seed)
      assert.deepEqual(parseSchedule('x.yaml', formatSchedule(schedule)), schedule)
    }
  })
}

it('repeats a step with every and until', () => {
  const text = `${HEAD}timeline:\n  - { every: 2s, until: 7s, crash: { node: n1 } }\n`
  const times = parseSchedule('x.yaml', text).timeline.map((step) => step.atUs)
  assert.deepEqual(times, [2_000_000, 4_000_000, 6_000_000])
})

it('parses coverage mark triggers for steps and for the end of the workload', () => {
  const text = `${HEAD}workload: { until: { mark: region.merged } }
timeline:
  - { on: { mark: region.sealed, occurrence: 2 }, after: 5ms, crash: { node: trigger } }
`
  const { timeline, workload } = parseSchedule('x.yaml', text)
  assert.deepEqual(workload.until, { mark: 'region.merged', occurrence: 1 })
  assert.equal(timeline[0]?.atUs, 5000)
  assert.deepEqual(timeline[0]?.on, { mark: 'region.sealed', occurrence: 2 })
})

it('reports an unknown key with its line and a suggestion', () => {
  const text = `${HEAD}timeline:\n  - at: 2s\n    crash: { nod: n1 }\n`
  const problems = problemsOf(text)
  assert.match(problems, /x\.yaml:6.*nod: unknown key; did you mean node\?/)
})

it('reports an unknown fault, a missing unit and an unknown node', () => {
  assert.match(
    problemsOf(`${HEAD}timeline:\n  - at: 2s\n    crush: { node: n1 }\n`),
    /did you mean crash/,
  )
  assert.match(
    problemsOf(`${HEAD}timeline:\n  - at: 2\n    crash: { node: n1 }\n`),
    /x\.yaml:5.*duration/,
  )
  assert.match(
    problemsOf(`${HEAD}timeline:\n  - at: 2s\n    crash: { node: n4 }\n`),
    /unknown node n4/,
  )
  assert.match(problemsOf('schedule: 2\nname: x\nseed: 1\n'), /from 1 to 1/)
  assert.match(problemsOf('schedule: [\n'), /x\.yaml:\d+: not valid YAML/)
})

it('generation is deterministic and covers every fault kind', () => {
  assert.deepEqual(generateSchedule(5), generateSchedule(5))
  const kinds = new Set<string>()
  for (let seed = 0; seed < 100; seed++) {
    for (const { fault } of generateSchedule(seed).timeline) kinds.add(fault.kind)
  }
  assert.deepEqual(
    [...kinds].sort(),
    [...Object.keys(FAULT_GENERATORS), ...MEMBER_CHANGES, 'invalid-change'].sort(),
  )
})

for (const suite of ['chainfire', 'flare', 'eventual', 'mode', 'iam'] as const) {
  it(`at least a third of the ${suite} schedules change the membership under faults`, () => {
    const changing = Array.from({ length: 120 }, (_, seed) =>
      scheduleForSeed(suite, seed).timeline.map(({ fault }) => fault.kind),
    ).filter(
      (kinds) =>
        kinds.some((kind) => MEMBER_CHANGES.includes(kind)) &&
        kinds.some((kind) => kind === 'crash' || kind === 'partition'),
    )
    assert.ok(changing.length >= 40, `${changing.length} of 120`)
  })
}

it('half of the seeds use worker shards and a quarter encode local messages', () => {
  const seeds = Array.from({ length: 40 }, (_, seed) => generateSchedule(seed).cluster)
  assert.equal(seeds.filter((cluster) => cluster.shards > 0).length, 20)
  assert.equal(seeds.filter((cluster) => cluster.messages === 'encode').length, 10)
})
